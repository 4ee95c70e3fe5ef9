package node

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// refusedReload is a reload after which the server runs with other options than its file has.
type refusedReload struct {
	at  time.Time
	err error
}

// reloadFile is reload from the node's own source. It remembers a refusal for doctor.
func (n *Node) reloadFile() (*config.Options, error) {
	next, err := n.reload(n.load)
	if err != nil && !errors.Is(err, errIncomplete) && !errors.Is(err, errNoConfigFile) {
		n.refusedReload.Store(&refusedReload{n.clock.Now(), err})
	}
	return next, err
}

func (w *warnings) refusedReloads() []wiring.PluginCondition {
	refused := w.refusedReload.Load()
	if refused == nil {
		return nil
	}
	cause := strings.Join(strings.Fields(withPosition(refused.err)), " ")
	advice := "Its next start may fail for the same reason. Correct the file, and run `trellis config reload`."
	if change, needsRestart := errors.AsType[*config.RefusedError](refused.err); needsRestart {
		cause = "a change of " + change.Difference.Path + " needs a restart"
		advice = "Restart the server to apply the file, or undo that edit and run `trellis config reload`."
	}
	summary := fmt.Sprintf("has refused the reload at %s, and runs with its earlier configuration: %.300s",
		refused.at.UTC().Format(time.RFC3339), cause)
	return []wiring.PluginCondition{warning(w.ownName(), summary, advice)}
}

var reloadSuccessful = prometheus.NewDesc("gnatsd_config_last_reload_successful",
	"0 from a refused reload of the configuration until one succeeds; 1 otherwise.", []string{"server_id"}, nil)

// reloadMetric is the prometheus.Collector of the outcome of the latest reload.
type reloadMetric struct{ node *Node }

// Describe implements prometheus.Collector.
func (reloadMetric) Describe(to chan<- *prometheus.Desc) { to <- reloadSuccessful }

// Collect implements prometheus.Collector.
func (m reloadMetric) Collect(to chan<- prometheus.Metric) {
	if !m.node.serving.Load() {
		return
	}
	successful := 1.0
	if m.node.refusedReload.Load() != nil {
		successful = 0
	}
	to <- prometheus.MustNewConstMetric(reloadSuccessful, prometheus.GaugeValue, successful, m.node.broker.ID())
}
