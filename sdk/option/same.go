package option

import "reflect"

var (
	positionType  = reflect.TypeFor[Position]()
	notationType  = reflect.TypeFor[Notation]()
	settingsType  = reflect.TypeFor[*Settings]()
	variableType  = reflect.TypeFor[*Variable]()
	remainderType = reflect.TypeFor[*remainder]()
)

// Same reports whether two configuration values are equal, ignoring source positions and notation.
func Same[T any](a, b T) bool {
	return sameValue(reflect.ValueOf(&a).Elem(), reflect.ValueOf(&b).Elem())
}

// sameValue is like reflect.DeepEqual, but ignores Position and *Settings values, and uses a type's Equal method if it
// has one.
func sameValue(a, b reflect.Value) bool {
	if a.IsValid() != b.IsValid() {
		return false
	}
	if !a.IsValid() {
		return true
	}
	if a.Type() != b.Type() {
		return false
	}
	if t := a.Type(); t == positionType || t == notationType || t == settingsType || t == remainderType {
		return true
	}
	if a.Type() == variableType { // 007 and 7 are one number but two passwords
		return a.IsNil() || b.IsNil() || a.Elem().FieldByName("Text").Equal(b.Elem().FieldByName("Text"))
	}
	switch a.Kind() {
	case reflect.Pointer, reflect.Interface:
		if a.IsNil() || b.IsNil() {
			return a.IsNil() && b.IsNil()
		}
		if equal, ok := equalMethod(a, b); ok {
			return equal
		}
		return sameValue(a.Elem(), b.Elem())
	case reflect.Struct:
		if equal, ok := equalMethod(a, b); ok {
			return equal
		}
		for i := range a.NumField() {
			if !sameValue(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Slice, reflect.Array:
		if a.Len() != b.Len() {
			return false
		}
		for i := range a.Len() {
			if !sameValue(a.Index(i), b.Index(i)) {
				return false
			}
		}
		return true
	case reflect.Map:
		if a.Len() != b.Len() {
			return false
		}
		for _, key := range a.MapKeys() {
			if other := b.MapIndex(key); !other.IsValid() || !sameValue(a.MapIndex(key), other) {
				return false
			}
		}
		return true
	case reflect.Func:
		return a.IsNil() && b.IsNil()
	}
	return a.Equal(b)
}

// equalMethod calls a.Equal(b). ok is false if the type has no method Equal(T) bool.
func equalMethod(a, b reflect.Value) (equal, ok bool) {
	if !a.CanInterface() || !b.CanInterface() {
		return false, false
	}
	method := a.MethodByName("Equal")
	if !method.IsValid() {
		return false, false
	}
	t := method.Type()
	if t.NumIn() != 1 || !b.Type().AssignableTo(t.In(0)) || t.NumOut() != 1 || t.Out(0).Kind() != reflect.Bool {
		return false, false
	}
	return method.Call([]reflect.Value{b})[0].Bool(), true
}
