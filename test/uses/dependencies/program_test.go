//go:build unix

package dependencies

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/file"
)

// pluginArgument makes the test program a plugin. A contract and a folder follow it.
const pluginArgument = "plugin"

// Files in that folder, which say how the plugin behaves.
const (
	crashes  = "crashes"
	hangs    = "hangs"
	upgraded = "upgraded"
	// stricter gives the upgraded transform a required option.
	stricter = "stricter"
)

// forbidden is the client name or the payload that the second version refuses, and that the first does not read.
const forbidden = "forbidden"

func servePlugin(contract, dir string, args []string) {
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}
	if err := os.WriteFile(filepath.Join(dir, fmt.Sprint("pid-", os.Getpid())), nil, 0o600); err != nil {
		panic(err)
	}
	if has(crashes) {
		os.Exit(3)
	}
	if has(hangs) {
		time.Sleep(time.Hour)
	}
	drivers, isUpgraded := plugin.Drivers{Version: "1"}, has(upgraded)
	if isUpgraded {
		drivers.Version = "2"
	}
	switch {
	case contract == "auth" && isUpgraded:
		drivers.Auth = namingAuth{}
	case contract == "auth":
		drivers.Auth = rereadingAuth{}
	case contract == "transform":
		drivers.Transform = tagger{readsPayload: isUpgraded, isStricter: has(stricter)}
	default:
		drivers.Storage = file.Driver{}
	}
	os.Exit(plugin.Run(drivers, args, os.Stdout, os.Stderr))
}

// rereadingAuth is userpass, but each reload opens it again.
type rereadingAuth struct{ userpass.Driver }

func (d rereadingAuth) Describe() auth.Description {
	description := d.Driver.Describe()
	description.Capabilities |= auth.Rereads
	return description
}

// namingAuth is userpass, but also reads the client's name.
type namingAuth struct{ userpass.Driver }

func (d namingAuth) Describe() auth.Description {
	description := d.Driver.Describe()
	description.Reads = append(description.Reads, auth.ReadsClient)
	description.CacheKey = description.Reads
	return description
}

func (d namingAuth) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	opened, err := d.Driver.Open(ctx, settings, h)
	return namingAuthenticator{opened}, err
}

type namingAuthenticator struct{ auth.Authenticator }

func (a namingAuthenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if attempt.Name == forbidden {
		return auth.Verdict{Outcome: auth.Reject}, nil
	}
	return a.Authenticator.Authenticate(ctx, attempt)
}

// tagger moves messages to the subject of its setting.
type tagger struct {
	readsPayload bool
	isStricter   bool
	subject      string
}

var (
	subjectOption = option.Text("subject").Required().Doc("New subject.")
	taggerTable   = option.NewTable(subjectOption)
)

func (d tagger) Describe() transform.Description {
	description := transform.Description{
		Name: "tagger", Hooks: transform.OnPublish, Reads: transform.Subject, Writes: transform.Subject,
		Dependence: transform.OnMessage, Options: taggerTable,
	}
	if d.isStricter {
		description.Options = option.NewTable(subjectOption, option.Text("mode").Required().Doc("Unused."))
	}
	if d.readsPayload {
		description.Reads |= transform.Payload
	} else {
		description.Capabilities = transform.Rereads
	}
	return description
}

func (d tagger) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	return tagger{subject: subjectOption.Get(settings)}, nil
}

func (d tagger) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		if string(m.Payload) == forbidden {
			answer.Drop()
		} else {
			answer.Replace(transform.Change{}.WithSubject([]byte(d.subject)))
		}
	}
	return nil
}

func (tagger) Close(context.Context) error { return nil }
