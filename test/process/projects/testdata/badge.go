package driver

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver lets in who is listed in a file, with a name and a number on each line.
type Driver struct{}

var (
	file  = option.Text("file").Required().Doc("File of badges.")
	table = option.NewTable(file)
)

// Describe tells what the driver is.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name: "badge", Summary: "people with a badge", Options: table,
		Reads: []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword}, Capabilities: auth.Reevaluates,
	}
}

// Open refuses a file that cannot be read.
func (Driver) Open(_ context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	d := &door{host: h, file: file.Get(settings)}
	_, err := d.badges()
	return d, err
}

type door struct {
	auth.NoAccounts
	auth.NoTick
	host host.Host
	file string

	mu   sync.Mutex
	seen string // what the file held the last time
}

// badges reads the file. If that has changed, everybody who was let in is judged again.
func (d *door) badges() (string, error) {
	text, err := os.ReadFile(d.file)
	if err != nil {
		return "", fmt.Errorf("badges: %w", err)
	}
	d.mu.Lock()
	changed := d.seen != "" && d.seen != string(text)
	d.seen = string(text)
	d.mu.Unlock()
	if changed {
		err = d.host.Announce(host.Change{})
	}
	return string(text), err
}

// Authenticate leaves who is not listed to the next driver.
func (d *door) Authenticate(_ context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	badges, err := d.badges()
	if err != nil {
		return auth.Verdict{}, err
	}
	for line := range strings.Lines(badges) {
		badge := strings.Fields(line)
		if len(badge) != 2 || badge[0] != attempt.User {
			continue
		}
		if badge[1] != attempt.Password {
			return auth.Verdict{Outcome: auth.Reject, Detail: "wrong number"}, nil
		}
		return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{
			User: attempt.User, Key: attempt.User, Account: "BADGE",
			Permissions: &auth.Permissions{Publish: auth.Subjects{Allow: []string{"door.>"}}},
		}}, nil
	}
	return auth.Verdict{Outcome: auth.NotMine}, nil
}

// Close has nothing to release.
func (*door) Close(context.Context) error { return nil }
