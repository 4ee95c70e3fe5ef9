package state

import (
	"errors"

	"github.com/trellismq/trellis/internal/core/netio"
)

// Manager is a placeholder: the declarations in this file fix the API, and Connect refuses every connection.
type Manager struct{}

// Session is the session of one connection.
type Session struct{}

func New(Config, Settings) *Manager                                             { return &Manager{} }
func Hash(id string) string                                                     { return id }
func (*Manager) Reload(Settings)                                                {}
func (*Manager) Close()                                                         {}
func (*Manager) PruneRetained(allowed func(account, user, subject string) bool) {}
func (*Manager) Connect(ConnectRequest) (s *Session, present bool, err error) {
	return nil, false, errors.New("MQTT sessions are not implemented")
}
func (*Session) Subscribe([]Subscription) []error                            { return nil }
func (*Session) Unsubscribe([]Subscription) (existed []bool)                 { return nil }
func (*Session) Subscriptions() []Subscription                               { return nil }
func (*Session) Start()                                                      {}
func (*Session) Publish(*Message) netio.Status                               { return netio.Closed }
func (*Session) Refuse(qos uint8, id uint16, reason Reason)                  {}
func (*Session) Retain(*Message)                                             {}
func (*Session) Acknowledge(kind Ack, id uint16, reason Reason) netio.Status { return netio.Closed }
func (*Session) Flush()                                                      {}
func (*Session) Close(Disconnection)                                         {}
