package hostservice

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/core/broker"
)

// maxTopicMessage is the largest message on a topic, in bytes.
const maxTopicMessage = 32 << 10

// topic connects the instances of a transform in one cluster. Its messages are in the system account, on
// $SYS.TRANSFORM.<hash of cluster, transform and topic>.<sender>.
type topic struct {
	broker  *broker.Broker
	service *broker.Service
	name    string // the transform and the topic
	sender  string

	mu     sync.Mutex // guards prefix
	prefix string     // of the subscription
}

// JoinCluster passes to receive what the transform sends on a topic on the other servers of the cluster, until the
// services are closed. send takes at most maxSize bytes, and may lose them. It is nil if there can be no such servers.
func (s *Services) JoinCluster(name string, receive func(server string, data []byte)) (send func([]byte), maxSize int) {
	m := s.manager
	if s.shadow || !m.clustered.Load() {
		return nil, 0
	}
	b := m.broker()
	if b.SystemAccount() == "" {
		m.log.Warn("Without a system account, the transform applies its limit to each server by itself",
			"transform", s.transform)
		return nil, 0
	}
	t := &topic{broker: b, name: s.transform + " " + name, sender: m.senderID()}
	handle := func(msg *broker.Message) {
		if sender := string(msg.Subject[bytes.LastIndexByte(msg.Subject, '.')+1:]); sender != t.sender {
			receive(sender, msg.Body())
		}
	}
	var err error
	t.service, err = b.NewService(broker.ServiceOptions{Name: "transform " + s.transform, NoEcho: true, Handle: handle})
	if err != nil { // the broker is shutting down
		return nil, 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.topics = append(s.topics, t)
	return t.send, min(maxTopicMessage, b.MaxPayload())
}

// send publishes data. Its errors mean that the server is shutting down.
func (t *topic) send(data []byte) {
	system := t.broker.SystemAccount()
	_ = t.service.Publish(system, t.subscribe(system)+t.sender, "", nil, data)
}

// subscribe follows the name of the cluster, which servers may still negotiate. It returns the prefix of the subjects.
func (t *topic) subscribe(system string) string {
	digest := sha256.Sum256([]byte(t.broker.Sessions().ClusterName() + "\x00" + t.name))
	prefix := fmt.Sprintf("$SYS.TRANSFORM.%x.", digest[:12])
	t.mu.Lock()
	defer t.mu.Unlock()
	if prefix != t.prefix {
		_ = t.service.Unsubscribe(system, t.prefix+"*", "")
		_ = t.service.Subscribe(system, prefix+"*", "")
		t.prefix = prefix
	}
	return prefix
}

// senderID returns a subject token that identifies this server.
func (m *Manager) senderID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sender == "" {
		m.sender = rand.Text()
	}
	return m.sender
}
