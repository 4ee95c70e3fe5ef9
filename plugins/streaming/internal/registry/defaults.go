package registry

import (
	"cmp"

	"github.com/nats-io/nuid"
)

// DefaultDiscoverPrefix precedes the cluster ID in the subject at which clients find a server.
const DefaultDiscoverPrefix = "_STAN.discover"

// WithDefaults returns the identity of a server that starts on an empty store, or completes that of an imported one.
func (i Info) WithDefaults(discoverPrefix string) *Info {
	id := i.ClusterID
	return &Info{
		ClusterID: id, Source: i.Source, AckPrefix: "_INBOX." + nuid.Next() + ".",
		Discovery:   cmp.Or(i.Discovery, discoverPrefix+"."+id),
		Publish:     cmp.Or(i.Publish, "_STAN.pub."+id),
		Subscribe:   cmp.Or(i.Subscribe, "_STAN.sub."+id),
		Unsubscribe: cmp.Or(i.Unsubscribe, "_STAN.unsub."+id),
		Close:       cmp.Or(i.Close, "_STAN.close."+id),
		SubClose:    cmp.Or(i.SubClose, "_STAN.subclose."+id),
	}
}
