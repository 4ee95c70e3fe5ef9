package store

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/configured"
	"github.com/trellismq/trellis/plugins/store/transfer"
)

// servedError means that another process has locked the stores. It holds the configuration that an online backup needs.
type servedError struct {
	error
	socket, defaultStore string
}

func socketFlag() cli.Flag {
	return &cli.StringFlag{Name: "socket", TakesFile: true, Usage: "admin `SOCKET` of the server, if -c finds several"}
}

// onlineAction is a command's work on a running server. defaultStore is empty if the server must choose it.
type onlineAction func(ctx context.Context, cmd *cli.Command, socket, defaultStore string) error

// orOnline runs online if a server runs with the configuration or has locked its stores, and otherwise offline.
func orOnline(online onlineAction, offline cli.ActionFunc) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		if cmd.Args().Present() {
			return usage.Errorf("unexpected argument %q", cmd.Args().First())
		}
		file, socket := cmd.String("c"), cmd.String("socket")
		var several error
		if socket == "" && !stopped.HasIdleStores(file) {
			socket, several = admin.FindByFile(ctx, file)
		}
		if several != nil { // the file's admin_socket may tell them apart
			var err error
			socket, err = configured.AdminSocket(ctx, file)
			if err != nil {
				return err
			}
		}
		if socket != "" {
			return online(ctx, cmd, socket, "")
		}
		var served *servedError
		if err := offline(ctx, cmd); !errors.As(err, &served) {
			return err
		}
		if served.socket == "" {
			return fmt.Errorf("%w. To ask that server, run this as its user and with its file, or give it an "+
				"admin_socket", served)
		}
		return online(ctx, cmd, served.socket, served.defaultStore)
	}
}

func backUpOnline(ctx context.Context, cmd *cli.Command, socket, defaultStore string) error {
	var report *transfer.Report
	name := cmp.Or(cmd.String("store"), defaultStore)
	err := writeAtomically(cmd.String("out"), func(file io.Writer) (err error) {
		report, err = fetchBackup(ctx, socket, name, file, newBar(cmd.Root().ErrWriter))
		return err
	})
	if err == nil {
		printReport(cmd, "backed up", report)
	}
	return err
}

// maxReason bounds the text of a refusal, in bytes.
const maxReason = 1024

// fetchBackup downloads a backup from a server, and verifies it while writing.
func fetchBackup(ctx context.Context, socket, name string, to io.Writer, progress *bar) (*transfer.Report, error) {
	defer progress.end()
	response, err := connect.Admin(ctx, socket, daemon.BackupVerb+"?store="+url.QueryEscape(name), nil)
	if err != nil {
		return nil, fmt.Errorf("the stores are in use, and no server responds: %w", err)
	}
	defer response.Body.Close() //nolint:errcheck // it was read
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, maxReason)) // the status stands without it
		return nil, fmt.Errorf("%s: %s: %s", socket, response.Status, bytes.TrimSpace(reason))
	}
	records, _ := strconv.ParseUint(response.Header.Get(daemon.BackupRecords), 10, 64) // only the bar needs it

	file := bufio.NewWriter(to) // keeps a write error, even if the reader drops it
	report, err := transfer.Inspect(io.TeeReader(response.Body, file), func(p transfer.Progress) {
		p.Of = records
		progress.show(p)
	})
	if failure := response.Trailer.Get(daemon.BackupFailure); failure != "" {
		err = errors.New(failure)
	}
	return report, cmp.Or(file.Flush(), err)
}
