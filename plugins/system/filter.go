package system

import (
	"slices"
	"strings"
)

// filter selects the servers that should respond to a request.
type filter struct {
	Name    string   `json:"server_name"`
	Cluster string   `json:"cluster"`
	Host    string   `json:"host"`
	Exact   bool     `json:"exact_match"` // otherwise the fields above match substrings
	Tags    []string `json:"tags"`        // the server must have all of them
	Domain  string   `json:"domain"`
}

func (f *filter) selects(i *Identity) bool {
	for _, names := range [][2]string{{f.Name, i.Name}, {f.Cluster, i.Cluster}, {f.Host, i.Host}} {
		asked, own := names[0], names[1]
		if asked != "" && (f.Exact && asked != own || !strings.Contains(own, asked)) {
			return false
		}
	}
	for _, tag := range f.Tags {
		if !slices.Contains(i.Tags, strings.ToLower(strings.TrimSpace(tag))) {
			return false
		}
	}
	return f.Domain == "" || f.Domain == i.Domain
}
