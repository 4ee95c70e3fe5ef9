package dir

import "github.com/trellismq/trellis/sdk/option"

var (
	dirOption = option.Text("dir").Required().
			Doc("Directory of the objects; created if it is missing and the store has no objects yet.").
			Check(func(n *option.Node, dir string) {
			if dir == "" {
				n.Errorf("%s must name a directory", n.Key)
			}
		})

	table = option.NewTable(dirOption)
)
