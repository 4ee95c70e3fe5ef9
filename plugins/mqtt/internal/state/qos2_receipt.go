package state

import (
	"bytes"
	"errors"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Releasing a QoS 2 message takes two writes to different streams: it is stored in the message stream, and then deleted
// from the held stream. After a crash between them the client repeats its PUBREL, at any later time.
//
// So the message names a receipt: an empty record that the message stream commits together with it. While the receipt
// exists, the stream treats the message as a duplicate. The receipt is deleted after the held message. nats-server
// ignores the header; with its streams only the message ID protects, within the duplicate window.

const (
	receiptPrefix = "$MQTT.receipt."
	// receiptConsumer is never read. Its interest makes the message stream keep the receipts.
	receiptConsumer = "$MQTT_receipts"
)

// receipt is one that a message stream has confirmed.
type receipt struct {
	account *account
	subject string
}

// receiptSubjects returns the prefix of the account's receipts. It differs between JetStream domains, whose message
// streams see each other's messages across a leaf node connection.
func (a *account) receiptSubjects() string { return receiptPrefix + Hash(a.sessions) + "." }

// receiptSubject returns the subject of the receipt for one copy of a session's held message.
func (a *account) receiptSubject(s *Session, heldSeq uint64, copyIndex int) string {
	return a.receiptSubjects() + Hash(s.account.name) + "." + s.hash + "." +
		strconv.FormatUint(heldSeq, 10) + "." + strconv.Itoa(copyIndex)
}

// messageID returns the Nats-Msg-Id of one copy of a session's held message.
func (a *account) messageID(s *Session, heldSeq uint64, copyIndex int) string {
	id := "q2-" + strconv.FormatUint(heldSeq, 10)
	if copyIndex > 0 || a != s.account {
		id += "-" + strconv.Itoa(copyIndex) + "-" + Hash(s.account.name)
	}
	if a.sessions != sessionPrefix { // the held stream of another domain has the same sequences
		id += "-" + Hash(a.sessions)
	}
	return id
}

// hasReceipt reports whether a stream's response to a message says that its receipt exists.
func hasReceipt(response []byte) bool { return bytes.Contains(response, []byte(`"receipt":true`)) }

// keepReceipts creates the consumer of the receipts, unless it is known to exist. Only then does it block, after
// calling beforeBlocking. If JetStream refuses the consumer, the account does without receipts.
func (a *account) keepReceipts(beforeBlocking func()) error {
	if a.receiptsChecked.Load() {
		return nil
	}
	beforeBlocking()
	_, err := a.js.EnsureConsumer(messageStream, &api.ConsumerConfig{
		Durable: receiptConsumer, FilterSubject: a.receiptSubjects() + ">",
		DeliverPolicy: api.DeliverAll, AckPolicy: api.AckExplicit,
	})
	if _, refused := errors.AsType[*api.Error](err); refused && !temporary(err) {
		a.warnf("Unable to create consumer %q in account %q, so a crash may repeat a QoS 2 message: %v",
			receiptConsumer, a.name, err)
		err = nil
	}
	a.receiptsChecked.Store(err == nil)
	return err
}

// deleteReceiptsLocked deletes the receipts of a held message that is gone. sweepReceipts makes up for failures.
func (in *inbound) deleteReceiptsLocked(receipts []receipt) {
	s := in.session
	for _, r := range receipts {
		a, b := r.account, s.batchLocked()
		if a != s.account {
			b = newBatch()
		}
		request := []byte(`{"filter":"` + r.subject + `"}`)
		subject := a.js.Subject(jsclient.StreamPurge, messageStream)
		a.requester.request(b, "MD", subject, nil, nil, request, func([]byte, error) {})
		if a != s.account {
			a.requester.send(b)
		}
	}
}

// sweepReceipts deletes the receipts that a crash has left without their held message.
func (a *account) sweepReceipts() (err error) {
	a.receiptsChecked.Store(false) // in case the consumer was deleted
	cutoff := a.manager.time.Wall().Add(-sweepInterval)
	walkErr := a.js.Walk(messageStream, a.receiptSubjects()+">", 0, func(m *api.StoredMsg) bool {
		if m.Time.After(cutoff) { // this and later ones are probably about to be deleted by their sessions
			return false
		}
		var obsolete bool
		obsolete, err = a.receiptIsObsolete(m.Subject)
		if obsolete {
			err = a.js.DeleteMessage(messageStream, m.Seq)
		}
		return err == nil
	})
	return errors.Join(walkErr, err)
}

// receiptIsObsolete reports whether the held message of a receipt is known to be gone.
func (a *account) receiptIsObsolete(subject string) (bool, error) {
	tokens := strings.Split(strings.TrimPrefix(subject, a.receiptSubjects()), ".")
	if len(tokens) != 4 {
		return true, nil
	}
	heldSeq, err := strconv.ParseUint(tokens[2], 10, 64)
	if err != nil || heldSeq == 0 {
		return true, nil
	}
	for _, owner := range a.manager.accounts() {
		if Hash(owner.name) == tokens[0] && owner.isReady() {
			held, err := owner.js.Message(heldStream, api.MsgGetRequest{Seq: heldSeq})
			return held == nil && err == nil, err
		}
	}
	return false, nil
}
