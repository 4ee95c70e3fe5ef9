package jetstream

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// outageAge is how long a failure to use a shared store is reported. All servers try the store in turn meanwhile.
const outageAge = 2 * time.Minute

// sharedOutages remembers why this server could not use shared stores. It is safe for concurrent use.
type sharedOutages struct {
	byStore sync.Map // of *sharedOutage
}

type sharedOutage struct {
	cause     error
	at        time.Time
	meta      *meta.Cluster
	confirmed uint64 // that of the store's ownership at the time
}

func (o *sharedOutages) note(m *meta.Cluster, store string, cause error) {
	o.byStore.Store(store, &sharedOutage{cause, time.Now(), m, m.Owner(store).Confirmed})
}

// conditions returns the condition of each of some shared stores. An outage ends when any server has opened the store.
func (o *sharedOutages) conditions(stores []string) (all []wiring.PluginCondition) {
	for _, store := range stores {
		c := diagnosis.Of(nil)
		if value, failed := o.byStore.Load(store); failed {
			outage := value.(*sharedOutage)
			confirmed := outage.meta.Owner(store).Confirmed
			wasOpened := confirmed != 0 && confirmed != outage.confirmed
			if wasOpened || time.Since(outage.at) > outageAge {
				o.byStore.CompareAndDelete(store, value)
			} else {
				c = diagnosis.Wait("its database", "has no owner that can use it: "+outage.cause.Error(),
					diagnosis.StoreAdvice(outage.cause, "Make its database or plugin reachable.")+
						" The servers keep trying the store in turn.")
			}
		}
		all = append(all, wiring.PluginCondition{Name: doctor.StoreName(store), Condition: c})
	}
	return all
}
