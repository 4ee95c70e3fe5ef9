package state

import (
	"cmp"
	"errors"

	"github.com/trellismq/trellis/core/broker/contract"
)

// A service import takes a message to the exporting account only as part of its delivery, and a repeated PUBREL must
// not deliver it again. So a held message remembers where the imports have led, and the PUBREL stores those copies.

// importedCopy is where one import has taken a QoS 2 message.
type importedCopy struct {
	Output  int    `json:"output,omitempty"` // the index of the message among the results of publish transforms
	Account string `json:"account"`
	Subject string `json:"subject"`
}

// Importing stores a message in the account that exports a service, if MQTT clients use that account.
func (ing *ingest) Importing(m *contract.Message) bool {
	a := ing.session.account.manager.readyAccount(m.Account)
	if a == nil || ing.qos == 0 {
		return false
	}
	if ing.heldSeq != 0 {
		ing.noteImport(importedCopy{Output: ing.outputs - 1, Account: m.Account, Subject: string(m.Subject)})
	}
	ing.storeImported(a, m)
	return true
}

func (ing *ingest) noteImport(c importedCopy) {
	ing.session.mu.Lock()
	defer ing.session.mu.Unlock()
	ing.op.imports = append(ing.op.imports, c)
}

// repeatImports stores the copies that the first PUBREL has made of the latest output, m. They have the same message
// IDs as then, so the streams that have them drop them. It may block.
func (ing *ingest) repeatImports(m *contract.Message) {
	s := ing.session
	for _, c := range ing.op.imports {
		if c.Output != ing.outputs-1 || !sendable([]byte(c.Subject)) {
			continue
		}
		ing.publisher.Source().BeginWait()
		a, err := s.account.manager.account(c.Account) // it may have had no MQTT client on this server
		switch {
		case err == nil:
			imported := *m
			imported.Subject = []byte(c.Subject)
			ing.storeImported(a, &imported)
		case temporary(err), errors.Is(err, errTimeout), errors.Is(err, errShutdown):
			ing.skipCopy(err)
		default: // the account or its JetStream is gone, and no further PUBREL would help
			s.conn.Errorf("unable to store the message on %.256q in account %q: %v", c.Subject, c.Account, err)
			ing.skipCopy(nil)
		}
	}
}

func (ing *ingest) storeImported(a *account, m *contract.Message) {
	s := ing.session
	if ing.heldSeq != 0 && s.resumable {
		if err := a.keepReceipts(ing.publisher.Source().BeginWait); err != nil {
			ing.skipCopy(err)
			return
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := newBatch()
	ing.storeLocked(a, b, m)
	a.requester.send(b)
}

// skipCopy leaves a copy out without changing the message IDs of the later ones. An error fails the operation.
func (ing *ingest) skipCopy(err error) {
	ing.session.mu.Lock()
	defer ing.session.mu.Unlock()
	ing.copies++
	ing.op.err = cmp.Or(ing.op.err, err)
}
