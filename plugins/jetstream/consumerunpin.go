package jetstream

import (
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// unpin takes the pin from the client of a priority group that has it.
func (c *consumer) unpin(group string) (err error) {
	c.ask(func() { // where no update can take the groups away meanwhile
		if !slices.Contains(c.config.Load().PriorityGroups, group) {
			err = api.ErrConsumerInvalidPriorityGroup
			return
		}
		c.pull.unpin(unpinnedByAdmin)
	})
	return err
}
