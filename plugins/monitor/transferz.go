package monitor

import (
	"cmp"
	"time"

	"github.com/trellismq/trellis/internal/base/transfer"
)

// Transfer is the state of something that copies messages out of a stream. Doctor, the console and the metrics show it.
type Transfer struct {
	// Kind, such as "webhook", and the three names must be unique together.
	Kind, Account, Stream, Name string
	// Backlog counts the messages that wait, and Missed those that limits have removed before they were copied.
	Backlog, Missed uint64
	// WaitingSince is the time since which work has waited without progress. It is zero if no work waits.
	WaitingSince time.Time
	// LastError is empty once it has been overcome. The stream's users see a module's error up to its first ": ".
	LastError string
}

// transferz is one page of the transfers that this server works. nats-server has no such endpoint.
type transferz struct {
	pageHead
	Transfers []*transferRow `json:"transfers"`
}

type transferRow struct{ transfer.Report }

func (t *transferRow) owner() (account, stream string) { return t.Account, t.Stream }

// ledElsewhere is false, because only a stream's leader reports its transfers.
func (*transferRow) ledElsewhere() bool { return false }

func (t *transferRow) searchText() string { return t.Name + "\n" + t.Stream + "\n" + t.Account }

func (t *transferRow) stalledValue() float64 {
	if t.Stalled {
		return 1
	}
	return 0
}

// worstFirst puts stalled transfers first, and then those that have missed the most messages.
func worstFirst(a, b *transferRow) int {
	return cmp.Or(cmp.Compare(b.stalledValue(), a.stalledValue()), cmp.Compare(b.Missed, a.Missed))
}

var transferOrders = map[string]func(a, b *transferRow) int{"name": nil, "status": worstFirst}

// SetTransfers sets the function that lists all transfers, ordered by account and stream. It must be called before the
// monitor serves. Internal use: modules report theirs through their components.
func (m *Monitor) SetTransfers(list func() []Transfer) { m.transfers = list }

func (m *Monitor) transferRows() (rows []transferRow) {
	if m.transfers == nil {
		return nil
	}
	now := m.source.Now()
	for _, t := range m.transfers() {
		rows = append(rows, transferRow{transfer.Status(t).Report(now)})
	}
	return rows
}

// Transferz returns the document of /transferz, for encoding as JSON. Internal use: only the server needs it.
func (m *Monitor) Transferz(o ConsumerzOptions) (any, error) { return answerTransferz(m, o.query()) }

func answerTransferz(m *Monitor, q *query) (any, error) {
	l := parseListing(q, transferOrders)
	if q.err != nil {
		return nil, q.err
	}
	table := rowTable[transferRow, *transferRow]{rows: m.transferRows()}
	head, rows := table.page(m.envelope(), &l)
	return transferz{head, rows}, nil
}
