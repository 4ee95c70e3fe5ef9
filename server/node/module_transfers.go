package node

import (
	"errors"
	"slices"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
)

// maxTransferError is the longest error of a transfer that operators see, in bytes. A tenant may have written it.
const maxTransferError = 1024

// componentTransfers implements [wiring.ComponentTransfers].
func (n *Node) componentTransfers() (all []transfer.Status) {
	for _, c := range n.components {
		if c.Transfers != nil && c.running.Load() {
			for _, t := range c.Transfers() {
				all = append(all, transfer.Status(t))
			}
		}
	}
	return all
}

// transfers returns those of all accounts, for operators. It leaves out why a transform has rejected a message, since
// the reason may quote it.
func (n *Node) transfers() []transfer.Status {
	all := n.componentTransfers()
	if ofStreams, found := module.Find[wiring.StreamTransfers](n.host); found {
		all = append(all, ofStreams()...)
	}
	slices.SortFunc(all, transfer.Compare)
	for i, t := range all {
		text := redact.Rejection(errors.New(t.LastError))
		all[i].LastError = printable.Line(text[:min(len(text), maxTransferError)])
	}
	return all
}

func (n *Node) monitoredTransfers() (shown []monitor.Transfer) {
	for _, t := range n.transfers() {
		shown = append(shown, monitor.Transfer(t))
	}
	return shown
}
