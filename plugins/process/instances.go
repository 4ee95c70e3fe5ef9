package process

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

// An address may lead to several instances of a plugin, of several versions, and a load balancer may choose one for
// each call. This file opens a driver there, and misrouted.go takes the later calls to it.

// samples is how many calls are taken to reach each kind of instance behind an address.
const samples = 8

var errVersionsDiffer = errors.New("the instances behind the address have different manifests; " +
	"give all of them the same version")

// open implements endpoint.
func (s *server) open(ctx context.Context, c *connection, o *opening) (*session, error) {
	fitting, err := sampleInstances(ctx, c, o)
	if err != nil {
		return nil, err
	}
	lacksDigest := slices.ContainsFunc(fitting, description.lacksDigest)
	c.fromSDK = !lacksDigest || isFromSDK(ctx, c)
	if lacksDigest && c.fromSDK {
		skipCountedIDs(ctx, c)
	}
	for range samples {
		opened, err := openSession(ctx, c, o)
		if err != nil {
			return nil, asRefusal(err)
		}
		if opened.isAmong(fitting) {
			return opened, nil
		}
		_, _ = opened.finish(ctx) // it has had no call
	}
	return nil, errVersionsDiffer
}

// asRefusal keeps a remote plugin's complaints from counting as an invalid configuration. The settings fit its
// manifest, so the cause may be on its machine, such as a file that is not mounted yet.
func asRefusal(err error) error {
	if invalid, isInvalid := errors.AsType[*option.InvalidError](err); isInvalid {
		return &RefusedError{errors.New(strings.ReplaceAll(strings.TrimSpace(invalid.Error()), "\n", "; "))}
	}
	return err
}

// sampleInstances returns the samples that fit the loaded manifest. It fails if there is none. It also prepares the
// connection's router.
func sampleInstances(ctx context.Context, c *connection, o *opening) (fitting []description, err error) {
	var changed error
	var all []description
	for range samples {
		d, err := describe(ctx, c)
		if err != nil {
			return nil, err
		}
		all = append(all, d)
		if err := o.checkManifest(d.manifest); err != nil {
			changed = err
			continue
		}
		fitting = append(fitting, d)
	}
	if len(fitting) == 0 {
		return nil, changed
	}
	c.router.learn(ctx, c.conn, all)
	return fitting, nil
}

// isAmong reports whether the session's instance has one of the fitting manifests. If it does not say which it has,
// all samples must fit.
func (s *session) isAmong(fitting []description) bool {
	header, _ := s.stream.Header() // it has arrived before Opened
	digest := digestIn(header)
	if digest == "" {
		return len(fitting) == samples && slices.ContainsFunc(fitting, description.lacksDigest)
	}
	return slices.ContainsFunc(fitting, func(d description) bool { return d.digest == digest })
}

const (
	// Up to maxSkips IDs are skipped, by skippers goroutines and for no longer than skipTime.
	maxSkips, skippers, skipTime = 2048, 32, 2 * time.Second
	// notServed is how sdk/plugin refuses an Open without a contract.
	notServed = "the plugin does not serve this contract"
)

// skipCountedIDs makes the next driver's ID a random one in a plugin that was built before release 0.10. Such a plugin
// counts its IDs from 1, so two instances would give the same ID to different brokers, and a call that reaches the
// wrong instance would be answered by a stranger's driver. It also counts an Open that fails, which costs it nothing.
func skipCountedIDs(ctx context.Context, c *connection) {
	total := samples + rand.N(maxSkips)
	began := time.Now()
	var skipping sync.WaitGroup
	for first := range skippers {
		skipping.Go(func() {
			for i := first; i < total && ctx.Err() == nil && time.Since(began) < skipTime; i += skippers {
				openNothing(ctx, c)
			}
		})
	}
	skipping.Wait()
}

// isFromSDK reports whether a plugin was built with sdk/plugin. Another may log each failed Open, and not count it.
func isFromSDK(ctx context.Context, c *connection) bool {
	for range samples {
		if opened := openNothing(ctx, c); opened != nil {
			return strings.HasSuffix(opened.GetFailure().GetText(), notServed)
		}
	}
	return false
}

// openNothing sends an Open without a contract. It returns nil if there is no response.
func openNothing(ctx context.Context, c *connection) *pluginpb.Opened {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pluginpb.NewPluginClient(c.conn).Open(ctx)
	if err != nil {
		return nil
	}
	request := &pluginpb.FromBroker{Message: &pluginpb.FromBroker_Open{Open: new(pluginpb.OpenRequest)}}
	_ = stream.Send(request) // Recv fails then
	_ = stream.CloseSend()   // never fails
	response, err := stream.Recv()
	if err != nil {
		return nil
	}
	_, _ = stream.Recv() // the end of the stream; a load balancer may limit how many are cancelled
	return response.GetOpened()
}
