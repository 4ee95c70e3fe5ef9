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
	"slices"
	"strconv"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// servedError means that another process has locked the stores. It holds the configuration that an online backup needs.
type servedError struct {
	cause        error
	defaultStore string
}

func (e *servedError) Error() string { return e.cause.Error() }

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
			socket, several = configured.DefaultSocket(ctx, file)
		}
		if several != nil && !errors.Is(several, configured.ErrNoServer) { // admin_socket may tell them apart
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
		socket, err := configured.AdminSocket(ctx, stopped.RecordedFile(file))
		if err != nil {
			if other, found := errors.AsType[*configured.OtherVariableError](err); found {
				return fmt.Errorf("%w.\n%s", served, other.Advice())
			}
			return fmt.Errorf("%w. To ask that server, run this as its user and with its file, or give it an "+
				"admin_socket. %w", served, err)
		}
		return online(ctx, cmd, socket, served.defaultStore)
	}
}

// backUpOnline is backUpStore for a server that runs.
func backUpOnline(ctx context.Context, cmd *cli.Command, socket, defaultStore string) error {
	server, err := inspectIfKnown(ctx, socket)
	if err != nil {
		return err
	}
	name, isNamed := cmd.String("store"), cmd.String("store") != ""
	if !isNamed {
		name = cmp.Or(defaultStore, runningDefaultStore(server.Stores))
	}
	isOther := func(s contents) bool { return s.Name != name && s.Survives != storage.SurvivesNothing.String() }
	if !isNamed && slices.ContainsFunc(server.Stores, isOther) {
		return backUpAllOnline(ctx, cmd, socket, defaultStore)
	}
	var report *transfer.Report
	var isSealed bool
	isAnother := func(s contents) bool { return s.Name != name }
	source := slices.DeleteFunc(server.Stores, isAnother)
	err = writeOut(ctx, cmd, server.Disks, func(file *datafile.Output) error {
		response, keys, err := requestBackup(ctx, cmd, socket, "store="+url.QueryEscape(name), source)
		if err != nil {
			return err
		}
		defer response.Body.Close() //nolint:errcheck // it was read
		if !isNamed && response.Header.Get(serverbackup.LeftOutHeader) != "" {
			return errServerHasMore
		}
		report, isSealed, err = receiveBackup(response, keys, file, newBar(cmd.Root().ErrWriter))
		return err
	})
	if errors.Is(err, errServerHasMore) {
		return backUpAllOnline(ctx, cmd, socket, defaultStore)
	}
	if err == nil {
		printStoreBackup(cmd, name, report, isSealed)
	}
	return err
}

// errServerHasMore ends a backup of the default store that has written nothing yet. Only the response to that request
// tells of account JWTs.
var errServerHasMore = errors.New("the server has more than its default store")

// maxReason bounds the text of a refusal, in bytes.
const maxReason = 1024

// requestBackup asks for the backup of some stores, and returns the keys that open it.
func requestBackup(
	ctx context.Context, cmd *cli.Command, socket, query string, sources []contents,
) (*http.Response, transfer.Keys, error) {
	clearText := cmd.Bool(clearTextFlagName)
	if clearText {
		query += "&" + serverbackup.ClearTextParameter
	}
	response, err := connect.Admin(ctx, socket, wiring.BackupVerb+"?"+query, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("the stores are in use, and no server responds: %w", err)
	}
	verifier := response.Header.Get(serverbackup.VerifierHeader)
	needsSeal := !clearText && slices.ContainsFunc(sources, func(s contents) bool { return s.Sealed })
	switch {
	case response.StatusCode != http.StatusOK:
		reason, _ := io.ReadAll(io.LimitReader(response.Body, maxReason)) // the status stands without it
		err = fmt.Errorf("%s: %s: %s", socket, response.Status, bytes.TrimSpace(reason))
	case needsSeal && verifier == "":
		err = errCannotSeal
	default:
		return response, transfer.KeysOf([]byte(verifier)), nil
	}
	_ = response.Body.Close() // it is only read
	return nil, nil, err
}

// receiveBackup downloads the backup of a store, and verifies it while writing.
func receiveBackup(
	response *http.Response, keys transfer.Keys, to io.Writer, progress *bar,
) (report *transfer.Report, isSealed bool, _ error) {
	defer progress.end()
	records, _ := strconv.ParseUint(response.Header.Get(wiring.BackupRecords), 10, 64) // only the bar needs it

	file := bufio.NewWriter(to) // keeps a write error, even if the reader drops it
	clear, origin, err := transfer.Unseal(io.TeeReader(response.Body, file), keys)
	if err == nil {
		report, err = transfer.Inspect(clear, func(p transfer.Progress) {
			p.Of = records
			progress.show(p)
		})
	}
	if failure := response.Trailer.Get(wiring.BackupFailure); failure != "" {
		err = errors.New(failure)
	}
	return report, origin.IsSealed, cmp.Or(file.Flush(), err)
}
