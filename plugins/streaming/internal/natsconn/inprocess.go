package natsconn

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
)

// maxPendingBytes bounds the received messages that wait for a handler.
const maxPendingBytes = 256 << 20

// InProcess returns a network whose connections are services of a broker. They need no credentials.
func InProcess(b *broker.Broker, account string) Network { return inProcess{b, account} }

type inProcess struct {
	broker  *broker.Broker
	account string
}

func (n inProcess) Connect(name string, h Handler) (Conn, error) {
	var scratch Message // the service runs one handler at a time
	var service *broker.Service
	service, err := n.broker.NewService(broker.ServiceOptions{
		Name: name, MaxPending: maxPendingBytes, Drained: h.Drained, ReachesServices: h.reachesServices,
		Handle: func(m *broker.Message) {
			scratch = Message{
				Subject: m.Subject, Reply: m.Reply, Header: m.Header(), Data: m.Body(), Connection: m.Connection,
				Turn: contract.ServiceOf(service).Turn(),
			}
			h.Handle(&scratch)
		},
	})
	if err != nil {
		return nil, err
	}
	if h.reachesServices != nil { // it is confined, because clients choose its subjects
		contract.ServiceOf(service).SendForOthers()
	}
	if h.InTurns {
		contract.ServiceOf(service).RunInTurns()
	}
	if h.readsOriginals {
		contract.ServiceOf(service).ReadOriginals()
	}
	return &serviceConn{n, service}, nil
}

type serviceConn struct {
	inProcess
	service *broker.Service
}

func (c *serviceConn) Subscribe(subject string) error {
	return c.service.Subscribe(c.account, subject, "")
}
func (c *serviceConn) Unsubscribe(subject string) error {
	return c.service.Unsubscribe(c.account, subject, "")
}
func (c *serviceConn) Send(batch []Outgoing) error { return c.service.Send(c.account, batch) }
func (c *serviceConn) Flush() error                { return nil }
func (c *serviceConn) MaxPayload() int             { return c.broker.MaxPayload() }
func (c *serviceConn) Close()                      { c.service.Close() }
