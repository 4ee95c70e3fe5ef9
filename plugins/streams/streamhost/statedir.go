package streamhost

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// StateDirectory returns where a server keeps the small files beside its stores, or "" if none is configured.
func StateDirectory(o *config.Options) string {
	if configured.StoreDir(o) {
		return store.Directory(o)
	}
	return ""
}
