package auth

import "github.com/trellismq/trellis/sdk/option"

var (
	streamsOption = rightsOption(Streams).
			Doc(`Rights to streams by name: read or consume. "STREAM/CONSUMER" names one durable consumer.`)
	kvOption      = rightsOption(KV).Doc("Rights to key-value buckets by name: read or write.")
	objectsOption = rightsOption(Objects).Doc("Rights to object stores by name: read or write.")
)

// rightsOption returns the option for the rights of one kind. An empty block gives an empty list that is not nil.
func rightsOption(kind RightKind) *option.Of[[]Right] {
	return option.Custom(string(kind), "map of rights", func(n *option.Node) []Right {
		rights := []Right{}
		if n.Kind() != option.Map {
			n.Errorf("%s must give each name a right, as in %v", kind, Right{kind, "NAME", Read})
			return rights
		}
		for _, field := range n.Fields() {
			if field.Kind() != option.String {
				field.Errorf("%s %q must have one right, as in %v", kind, field.Key, Right{kind, field.Key, Read})
				continue
			}
			right := Right{Kind: kind, Name: field.Key, Access: Access(field.Value.Text)}
			if err := right.validateTemplate(); err != nil {
				field.Errorf("%v", err)
				continue
			}
			rights = append(rights, right)
		}
		return rights
	})
}

// rightsOf returns the rights in a permissions block, or nil if it has none of their blocks.
func rightsOf(s *option.Settings) (all []Right) {
	for _, kind := range []*option.Of[[]Right]{streamsOption, kvOption, objectsOption} {
		all = AppendRights(all, kind.Get(s))
	}
	return all
}

// AppendRights is append, except that its result is nil only if both lists are. So a block without entries still
// confines its user.
func AppendRights(rights, more []Right) []Right {
	if rights == nil && more != nil {
		rights = []Right{}
	}
	return append(rights, more...)
}
