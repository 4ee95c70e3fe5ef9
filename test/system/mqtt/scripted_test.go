//go:build integration

package mqtt

import (
	"bytes"
	"context"
	"testing"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// scripted is a transform that drops the payload "drop", rejects "reject", and puts any other in brackets. It writes
// the header with a blank after each colon, as a guest that parses it would. The subscriber "admin" gets the original.
type scripted struct{}

func (scripted) Describe() transform.Description {
	return transform.Description{
		Name: "scripted", Options: option.NewTable(), Dependence: transform.OnMessage,
		Hooks:  transform.OnPublish | transform.OnDeliver | transform.OnIngest | transform.OnExport,
		Reads:  transform.Header | transform.Payload | transform.Subscriber,
		Writes: transform.Header | transform.Payload,
	}
}

func (d scripted) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return d, nil
}

func (scripted) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		switch text := string(m.Payload); {
		case batch.Subscriber == "admin":
			answer.Keep()
		case text == "drop":
			answer.Drop()
		case text == "reject":
			answer.Reject("as asked")
		default:
			block := bytes.ReplaceAll(bytes.ReplaceAll(m.Header, []byte(": "), []byte(":")), []byte(":"), []byte(": "))
			answer.Alter(transform.Header|transform.Payload,
				&transform.Message{Header: block, Payload: []byte("[" + text + "]")})
		}
	}
	return nil
}

func (scripted) Close(context.Context) error { return nil }

// startScripted starts a reserved server that has the driver "scripted".
func startScripted(s *testcluster.Server, config string) {
	s.Drivers = new(testcluster.Drivers())
	s.Drivers.Transform = append(s.Drivers.Transform, scripted{}, words{})
	s.Settings = testcluster.Settings{Standalone: true, Config: config}
	s.Start()
}

// startWithTransforms returns a single server on the real clock, and its MQTT address.
func startWithTransforms(t *testing.T, transforms, options string) (*testcluster.Server, string) {
	config, addr := mqttConfig(t, "", "")
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	startScripted(s, config+"transforms: [\n"+transforms+"\n]\n"+options)
	return s, addr
}
