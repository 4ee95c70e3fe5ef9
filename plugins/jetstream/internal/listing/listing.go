package listing

import (
	"github.com/tidwall/btree"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Page returns up to limit values from an offset, which it clamps to the map's length. Its cost follows the page, not
// the map.
func Page[V any](sorted *btree.Map[string, V], offset, limit int) (values []V, page api.Page) {
	page = api.Page{Total: sorted.Len(), Offset: min(max(offset, 0), sorted.Len()), Limit: limit}
	if first, _, ok := sorted.GetAt(page.Offset); ok {
		sorted.Ascend(first, func(_ string, v V) bool {
			values = append(values, v)
			return len(values) < limit
		})
	}
	return values, page
}
