//go:build integration

package jscluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/host"
	processruntime "github.com/trellismq/trellis/plugins/process"
	"github.com/trellismq/trellis/plugins/transforms/identity"
	"github.com/trellismq/trellis/sdk/artefact"
	sdkhost "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// faults control the disk, the plugin and the HTTP service of a server.
type faults struct {
	diskFull, diskDamaged    atomic.Bool
	callsFail                atomic.Bool
	status                   atomic.Pointer[artefact.Status] // nil for a plugin that runs
	serviceDown, serviceSlow atomic.Bool
}

var errDiskFull = fmt.Errorf("%w: no space left on device", storage.ErrFull)

// withFaultyDisk wraps the file driver of the last server.
func withFaultyDisk(s *alertSite) {
	s.last.Drivers.Storage[0] = faultyDisk{s.last.Drivers.Storage[0], &s.faults}
}

type faultyDisk struct {
	storage.Driver
	faults *faults
}

func (d faultyDisk) Open(
	ctx context.Context, settings *option.Settings, h sdkhost.Host,
) (storage.Store, storage.Opening, error) {
	if d.faults.diskFull.Load() {
		return nil, storage.Opening{}, errDiskFull
	}
	store, opening, err := d.Driver.Open(ctx, settings, h)
	if err != nil {
		return nil, opening, err
	}
	if d.faults.diskDamaged.Load() {
		opening.Damage = append(opening.Damage, storage.Damage{Where: "journal", Why: "wrong checksum"})
	}
	return faultyStore{store, d.faults}, opening, nil
}

type faultyStore struct {
	storage.Store
	faults *faults
}

func (s faultyStore) Submit(batch *storage.Batch, done func(error)) error {
	if s.faults.diskFull.Load() {
		return errDiskFull
	}
	return s.Store.Submit(batch, done)
}

func (s faultyStore) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.faults.diskFull.Load() {
		return storage.Opening{}, errDiskFull
	}
	return s.Store.Reopen(ctx)
}

// withPlugin gives each server the transform "check", in a runtime that needs no process. Its file name is its version.
func withPlugin(s *alertSite) {
	for _, server := range s.Servers {
		own := new(faults)
		if server == s.last {
			own = &s.faults
		}
		server.Drivers.Runtimes = []host.Runtime{faultyRuntime{processruntime.NewPrograms(), own}}
		server.Settings.Config += "\ntransforms: [{name: check, process: \"/v1\", on: publish, subjects: checked}]\n"
	}
}

type faultyRuntime struct {
	host.Runtime
	faults *faults
}

func (faultyRuntime) Inspect(a *artefact.Artefact) (artefact.Manifest, error) {
	return artefact.Manifest{Version: a.Location, Transform: new(identity.Driver{}.Describe())}, nil
}

func (r faultyRuntime) Load(_ context.Context, a *artefact.Artefact) (*artefact.Plugin, error) {
	manifest, err := r.Inspect(a)
	status := func() artefact.Status {
		if planted := r.faults.status.Load(); planted != nil {
			return *planted
		}
		return artefact.Status{State: artefact.Running}
	}
	return &artefact.Plugin{
		Manifest: manifest, Grants: []artefact.Grant{{Name: "state"}}, Status: status,
		Transform: faultyTransform{faults: r.faults},
	}, err
}

type faultyTransform struct {
	identity.Driver
	faults *faults
}

func (d faultyTransform) Open(
	ctx context.Context, settings *option.Settings, h sdkhost.Host,
) (transform.Transformer, error) {
	inner, err := d.Driver.Open(ctx, settings, h)
	return faultyTransformer{inner, d.faults}, err
}

type faultyTransformer struct {
	transform.Transformer
	faults *faults
}

func (t faultyTransformer) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	if t.faults.callsFail.Load() {
		return errors.New("its database is away")
	}
	return t.Transformer.Transform(ctx, batch, answer)
}

// serveHTTP starts a service that accepts all logins and webhooks while it is up, and returns its URL.
func (s *alertSite) serveHTTP() string {
	listener := vnet.Listen(s.t)
	service := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if s.faults.serviceSlow.Load() {
			time.Sleep(2 * time.Second)
		}
		if s.faults.serviceDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, `{"result": "allow"}`)
	})}
	go service.Serve(listener)
	s.t.Cleanup(func() { service.Close() })
	return "http://" + listener.Addr().String()
}
