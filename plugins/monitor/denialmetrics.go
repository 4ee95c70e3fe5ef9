package monitor

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// denialCollector has the metrics of the publishes and subscriptions that permissions have denied.
type denialCollector struct{ total, byConn count }

func newDenialCollector() denialCollector {
	return denialCollector{
		total: newCount("denied", "operations_total", "Publishes and subscriptions of clients that were denied.",
			counter),
		byConn: newCount("connz", "denied", "Denied operations of a connection. The labels describe the latest.",
			gauge, "cid", "name", "account", "operation", "subject"),
	}
}

func (c denialCollector) collectConn(to chan<- prometheus.Metric, conn *ConnInfo, id string) {
	if conn.Denied > 0 {
		c.byConn.collect(to, uint64(conn.Denied), id, strconv.FormatUint(conn.ID, 10), conn.Name, conn.Account,
			conn.DeniedOperation, conn.DeniedSubject)
	}
}
