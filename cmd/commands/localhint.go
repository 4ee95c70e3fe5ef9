package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/remedy"
	"github.com/trellismq/trellis/internal/base/admin"
)

// searchTimeout bounds the search for the servers of this machine, one of which may be frozen.
const searchTimeout = 3 * time.Second

// suggestingFile runs an action. If that gets no access as a client, the error shows the same command with -c.
func suggestingFile(action cli.ActionFunc) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		err := action(ctx, cmd)
		// With -c, the command would act on the transforms of the system account, and not on those of this user's.
		if errors.Is(err, nats.ErrPermissionViolation) && remedy.FlagNamed(cmd.Flags, "owner") != nil {
			return fmt.Errorf("%w\nUse a user who may publish to $SYS.REQ.PLUGIN.>. "+
				"On a server's machine, its operator can give `-c FILE --owner ACCOUNT` instead", err)
		}
		if lacksAccess(err) && couldUseFile(cmd) {
			return fmt.Errorf("%w\n%s", err, fileHint(ctx, cmd))
		}
		return err
	}
}

func lacksAccess(err error) bool {
	return errors.As(err, new(admin.NotServedError)) || errors.As(err, new(*connect.Error)) ||
		errors.Is(err, nats.ErrPermissionViolation)
}

// couldUseFile reports whether a command has connected to this machine as a client, and can use an admin socket too.
func couldUseFile(cmd *cli.Command) bool {
	hasSocketFlags := remedy.FlagNamed(cmd.Flags, "c") != nil && remedy.FlagNamed(cmd.Flags, "socket") != nil
	namesServer := slices.ContainsFunc([]string{"c", "socket", "context"}, cmd.IsSet)
	return hasSocketFlags && !namesServer && isLoopback(cmd.String("server"))
}

func isLoopback(server string) bool {
	host := parseServer(server).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// parseServer returns an empty URL for an invalid address.
func parseServer(server string) *url.URL {
	if !strings.Contains(server, "://") {
		server = "nats://" + server
	}
	address, err := url.Parse(server)
	if err != nil {
		return new(url.URL)
	}
	return address
}

// addressedFiles returns the configuration files of the servers that a command may have meant. A remedy must not lead
// from staging to production.
func addressedFiles(cmd *cli.Command, running []admin.Origin) (files []string) {
	port := cmp.Or(parseServer(cmd.String("server")).Port(), strconv.Itoa(nats.DefaultPort))
	isAddressed := func(o admin.Origin) bool { return strconv.Itoa(o.Port) == port }
	found := slices.ContainsFunc(running, isAddressed)
	for _, o := range running {
		mayBeMeant := !found && (o.Port == 0 || !cmd.IsSet("server"))
		if isAddressed(o) || mayBeMeant {
			files = append(files, o.File)
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}

func fileHint(ctx context.Context, cmd *cli.Command) string {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	hint := "To act as the operator of a server on this machine, name its configuration file:"
	files := addressedFiles(cmd, admin.RunningOrigins(ctx))
	if len(files) == 0 {
		hint = "For a server on this machine, name its configuration file, and run this as its user or as root:"
		files = []string{packagedFile()}
	}
	for _, file := range files {
		hint += "\n  " + commandWithFile(cmd, file)
	}
	if needsOwner(cmd) {
		hint += "\nReplace ACCOUNT with your user's account. Without --owner, the command changes the operator's " +
			"transforms, which can apply to every account."
	}
	return hint
}

// needsOwner reports whether -c alone would let a command change more than a tenant's login does.
func needsOwner(cmd *cli.Command) bool {
	changesTransforms := slices.Contains([]string{"deploy", "rollback", "remove"}, cmd.Name)
	return changesTransforms && remedy.FlagNamed(cmd.Flags, "owner") != nil && cmd.String("owner") == ""
}

// packagedFile returns the configuration file of the packaged service, or a placeholder.
func packagedFile() string {
	const usual = "/etc/trellis/trellis.conf"
	if _, err := os.Stat("/etc/systemd/system/trellis.service.d/from-nats-server.conf"); err == nil {
		return "/etc/nats-server.conf"
	}
	if _, err := os.Stat(usual); err == nil {
		return usual
	}
	return "FILE"
}

// commandWithFile returns the command line with -c in place of the flags of a client.
func commandWithFile(cmd *cli.Command, file string) string {
	if needsOwner(cmd) {
		return remedy.Command(cmd, []string{"-c", file, "--owner", "ACCOUNT"}, "owner")
	}
	return remedy.Command(cmd, []string{"-c", file})
}
