package consumer

import (
	"bytes"
	"crypto/rand"
	"strconv"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// copyInbox receives the publish acks for one kind of copier of a stream, on
// <prefix><random>.<copier>.<sequence>.<part><mark>. No other stream, leader or process has the same random token.
//
// It has a service of its own while it has copiers. The stream's service would queue the acks behind publishes, and
// gets no status that its own messages cause. It is safe for concurrent use.
type copyInbox struct {
	prefix string

	mu      sync.Mutex // guards the fields below
	service *broker.Service
	subject string // the prefix and the random token, with a final dot
	copiers map[uint64]*copier
	lastID  uint64
}

// join returns the ID of a new copier, and the start of its reply subjects.
func (in *copyInbox) join(p *copier) (id uint64, replyPrefix string, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.service == nil {
		if err := in.openLocked(p.consumer.env); err != nil {
			return 0, "", err
		}
	}
	in.lastID++
	in.copiers[in.lastID] = p
	return in.lastID, in.subject + strconv.FormatUint(in.lastID, 10) + ".", nil
}

func (in *copyInbox) openLocked(e *env.Stream) error {
	service, err := e.Broker.NewService(broker.ServiceOptions{Name: "copies of stream " + e.Name, Handle: in.handle})
	if err != nil {
		return err
	}
	in.subject = in.prefix + rand.Text() + "."
	if err := service.SubscribeTagged(0, e.Account, in.subject+"*.*.*", ""); err != nil {
		service.Close()
		return err
	}
	in.service = service
	in.copiers = make(map[uint64]*copier)
	return nil
}

func (in *copyInbox) leave(id uint64) {
	var unused *broker.Service
	in.mu.Lock()
	delete(in.copiers, id)
	if len(in.copiers) == 0 {
		unused = in.service
		in.service = nil
	}
	in.mu.Unlock()
	if unused != nil { // its handler takes the lock
		unused.Close()
	}
}

func (in *copyInbox) handle(m *broker.Message) {
	rest, _ := forward.CutMark(m.Subject)
	rest, part := cutLastNumber(rest)
	rest, seq := cutLastNumber(rest)
	_, id := cutLastNumber(rest)
	in.mu.Lock()
	p := in.copiers[id]
	in.mu.Unlock()
	status, _ := header.Status(m.Header())
	switch {
	case p == nil:
	case string(status) == forward.StatusImported:
		p.consumer.post(func() { p.noteImported(seq, part) })
	default:
		err := parseCopyResponse(m.Header(), m.Body())
		p.consumer.post(func() { p.handleResponse(seq, part, err) })
	}
}

func cutLastNumber(name []byte) (rest []byte, n uint64) {
	dot := bytes.LastIndexByte(name, '.')
	return name[:max(dot, 0)], wire.ParseSequence(name[dot+1:])
}
