package webhooks

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/nats-io/nats.go"
)

const (
	usage = `usage:
  trellis webhooks secret                    print a new secret
  trellis webhooks test -c FILE ENDPOINT     send one signed sample to an endpoint's receiver`
	secretSize = 32
)

func run(ctx context.Context, args []string) error {
	switch {
	case slices.Contains(args, "-h"), slices.Contains(args, "--help"):
		_, err := fmt.Println(usage)
		return err
	case slices.Equal(args, []string{"secret"}):
		key := make([]byte, secretSize)
		rand.Read(key)
		_, err := fmt.Println(secretPrefix + base64.StdEncoding.EncodeToString(key))
		return err
	case len(args) > 0 && args[0] == "test":
		return runTest(ctx, args[1:])
	}
	return errors.New(usage)
}

func runTest(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("test", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	file := flags.String("c", "", "")
	flags.StringVar(file, "config", "", "")
	err := flags.Parse(args)
	name := flags.Arg(0)
	if err == nil && name != "" {
		err = flags.Parse(flags.Args()[1:]) // flags may also follow the name
	}
	if err != nil || name == "" || *file == "" || flags.NArg() > 0 {
		return errors.Join(err, errors.New(usage))
	}
	t, err := loadTarget(*file, name)
	if err != nil {
		return err
	}
	defer t.transport.CloseIdleConnections()
	sample := nats.NewMsg("webhooks.test")
	sample.Header.Set("Content-Type", "application/json")
	sample.Data = []byte(`{"type":"webhooks.test"}`)
	r := t.post(ctx, event{Msg: sample, id: "msg_test_" + rand.Text()})
	if r.outcome != accepted {
		return fmt.Errorf("%s: %s", name, r.reason)
	}
	_, err = fmt.Printf("%s: %s\n", name, r.reason)
	return err
}

func loadTarget(file, name string) (*target, error) {
	_, settings, err := Module().Load(file)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, s := range endpointsOption.Get(settings) {
		if nameOption.Get(s) == name {
			return newTarget(s, new(net.Dialer).DialContext)
		}
		names = append(names, nameOption.Get(s))
	}
	return nil, fmt.Errorf("%s has no webhook endpoint %q, only %q", file, name, names)
}
