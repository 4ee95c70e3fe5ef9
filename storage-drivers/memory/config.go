package memory

import "github.com/trellismq/trellis/sdk/option"

var (
	maxBytes = option.Size("max_bytes").
			Doc("Memory for records, documents and their index. A batch that needs more fails with \"no space left " +
			"for the store\". 0 is no bound.").
		Check(func(n *option.Node, bytes int64) {
			if bytes < 0 {
				n.Errorf("max_bytes must not be negative")
			}
		})

	table = option.NewTable(maxBytes)
)
