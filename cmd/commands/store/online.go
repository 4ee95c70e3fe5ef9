package store

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/store/transfer"
)

// servedError means that another process has locked the stores. It holds the configuration that an online backup needs.
type servedError struct {
	error
	socket, defaultStore string
}

// listening reports whether a server accepts connections on an admin socket.
func listening(socket string) bool {
	conn, err := net.Dial("unix", socket)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// orOnline falls back to an online backup if a server has locked the stores.
func orOnline(offline cli.ActionFunc) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		var served *servedError
		if err := offline(ctx, cmd); !errors.As(err, &served) {
			return err
		}
		if served.socket == "" {
			return fmt.Errorf("%w: a running server can be backed up if it has an admin_socket", served)
		}
		var report *transfer.Report
		err := writeAtomically(cmd.String("out"), func(file io.Writer) (err error) {
			report, err = fetchBackup(ctx, served.socket, cmp.Or(cmd.String("store"), served.defaultStore), file,
				newBar(cmd.Root().ErrWriter))
			return err
		})
		if err == nil {
			printReport(cmd, "backed up", report)
		}
		return err
	}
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
