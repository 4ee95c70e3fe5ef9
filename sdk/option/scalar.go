package option

// Text returns an option that holds a string.
func Text(name string) *Of[string] {
	return newOf(name, TypeText, String, func(o *Option, n *Node) string {
		if n.Kind() != String {
			o.wrongType(n, "a string")
			return ""
		}
		return n.Value.Text
	})
}

// Switch returns an option that holds a boolean.
func Switch(name string) *Of[bool] {
	return newOf(name, TypeSwitch, Bool, func(o *Option, n *Node) bool {
		if n.Kind() != Bool {
			o.wrongType(n, "a boolean")
			return false
		}
		return n.Value.Bool
	})
}

// Number returns an option that holds a 64-bit integer. It may be a string of
// a number and a suffix, as TOML has no other way to write one.
func Number(name string) *Of[int64] {
	return newOf(name, TypeNumber, Int, func(o *Option, n *Node) int64 {
		if n.Kind() == String {
			if number, ok := parseSuffixed(n.Value.Text); ok {
				return number
			}
		}
		if n.Kind() != Int {
			o.wrongType(n, "an integer")
			return 0
		}
		return n.Value.Int
	})
}
