package node

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/system"
)

// missingComponent speaks for the built-in modules that the program lacks.
func missingComponent(n *Node) module.Component {
	return module.Component{
		Name: "missing modules",
		Start: func(_ context.Context, o *config.Options) error {
			n.warnOfUnreadData(o)
			return nil
		},
		Endpoints: n.missingEndpoints,
	}
}

// missingEndpoints answers each request of a missing module with the module's name.
func (n *Node) missingEndpoints() (endpoints []system.Endpoint) {
	missing := n.config.Modules.Missing()
	for _, verb := range admin.Verbs() {
		if slices.Contains(missing, verb.Module()) && !verb.SocketOnly() {
			refuse := func(json.RawMessage) (any, error) { return nil, buildinfo.Without(verb.Module()) }
			endpoints = append(endpoints, system.About(verb.Name(), refuse))
		}
	}
	return endpoints
}

// warnOfUnreadData logs that the store directory has data, if no module reads it and one that could is missing.
func (n *Node) warnOfUnreadData(o *config.Options) {
	dir := o.StoreDir
	if o.JetStream != nil {
		dir = cmp.Or(o.JetStream.StoreDir, dir)
	}
	missing := slices.DeleteFunc([]string{"streams", "jetstream"}, func(name string) bool {
		return !n.config.Modules.Lacks(name)
	})
	if dir == "" || len(missing) == 0 || (control{n}).UsesEngine(o) {
		return
	}
	catalogue, err := os.Stat(filepath.Join(dir, storedir.Catalogue))
	ofNATS, _ := os.ReadDir(filepath.Join(dir, "jetstream")) // without the folder there is nothing to say
	if err == nil && catalogue.Size() > 0 || len(ofNATS) > 0 {
		n.log.Warnf("The store directory %q has data, which is left untouched and not served: this program was built "+
			"without the modules %q; use the full program, or `trellis build`", dir, missing)
	}
}

// missingHandler answers the HTTP requests for a module that the program lacks.
func missingHandler(name string, status int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, buildinfo.Without(name).Error(), status)
	})
}
