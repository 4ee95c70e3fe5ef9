package process

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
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
	c.fromSDK = !slices.ContainsFunc(fitting, description.lacksDigest)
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
