package plugin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/deployment"
	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/sdk/conformance/plugintest"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/server/node"
)

const replayCategory = "Replay"

// replayer is "plugin test" with --replay or --message.
type replayer struct {
	drivers     daemon.Drivers
	flags       []cli.Flag
	readOptions func(*cli.Command) (api.Options, error)
}

func newReplayer(drivers daemon.Drivers) *replayer {
	optionFlags, readOptions := deployment.OptionFlags(drivers)
	own := []cli.Flag{
		&cli.StringFlag{Name: "message", Category: replayCategory, OnlyOnce: true,
			Usage: "run one message through the transform instead: `TEXT` is its subject, a space and its payload"},
		&cli.StringFlag{Name: "replay", Category: replayCategory,
			Usage: "run the messages of `STREAM` through the transform instead; this changes nothing on the server"},
		&cli.Uint64Flag{Name: "from", Category: replayCategory, HideDefault: true, Usage: "begin at `SEQUENCE`"},
		&cli.Uint64Flag{Name: "count", Category: replayCategory, HideDefault: true, Usage: "end after `N` messages"},
	}
	return &replayer{drivers, slices.Concat(own, optionFlags), readOptions}
}

// checkUnused refuses the flags of a replay in a conformance test.
func (r *replayer) checkUnused(cmd *cli.Command) error {
	for _, flag := range r.flags {
		if name := flag.Names()[0]; cmd.IsSet(name) && name != grantsKey {
			return usage.Errorf("--%s needs --replay or --message", name)
		}
	}
	return nil
}

func (r *replayer) run(ctx context.Context, cmd *cli.Command) error {
	configured, err := r.configure(ctx, cmd)
	if err != nil {
		return err
	}
	dialer, err := connect.NewDialer(ctx, cmd)
	if err != nil {
		return err
	}
	ignoreErrors := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	conn, err := dialer.DialAnyDomain(cmd.FullName(), ignoreErrors)
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := openStream(ctx, conn, dialer.JetStreamSubject, cmd.String("replay"), cmd.Uint64("from"))
	if err != nil {
		return err
	}
	defer progress.StartFor(cmd, "replaying "+cmd.String("replay"))()
	log := slog.New(slog.DiscardHandler)
	if cmd.Bool("verbose") {
		log = slog.New(slog.NewTextHandler(cmd.Root().ErrWriter, nil))
	}
	replay, err := r.open(ctx, cmd, configured, accountOf(conn), log)
	if err != nil {
		return err
	}
	defer replay.Close()

	report := &replayReport{Stream: stream.stream, keepAll: cmd.Bool("verbose")}
	if !cmd.Bool("json") {
		report.out = cmd.Root().Writer
	}
	if err := report.fill(ctx, stream, replay, cmd.Uint64("count")); err != nil {
		return err
	}
	if report.out != nil {
		noteWithheldParts(cmd.Root().ErrWriter, report.offered, replay.Description())
		report.printSummary()
	} else if err := printJSON(cmd.Root().Writer, report); err != nil {
		return err
	}
	if report.Verdicts.Total() == 0 {
		return report.whyEmpty(cmd.Uint64("from"))
	}
	return report.failure
}

// open opens the transform for the messages of an account.
func (r *replayer) open(
	ctx context.Context, cmd *cli.Command, configured *config.Transform, account string, log *slog.Logger,
) (*transforms.Replay, error) {
	if g := configured.Grants; g != nil && len(g.KV)+len(g.Ask) > 0 {
		fmt.Fprintln(cmd.Root().ErrWriter, "warning: a replay has no server, so the grants kv and ask are ignored")
	}
	registry, err := host.NewRegistry(r.drivers)
	if err != nil {
		return nil, err
	}
	plugins := host.NewPlugins(registry, processLog{log}, node.CacheDir())
	replay, err := transforms.OpenReplay(ctx, *configured, account, plugins, log)
	return replay, withoutPositions(err)
}

// replayed returns the module to replay through, and its file of cases, which may be empty.
func (r *replayer) replayed(ctx context.Context, cmd *cli.Command) (module, cases string, err error) {
	module, cases = cmd.String("plugin"), cmd.String("cases")
	if module != "" && cmd.Args().Present() || cmd.Args().Len() > 1 {
		return "", "", usage.Errorf("give one module or one project")
	}
	if info, err := os.Stat(cmd.Args().First()); cmd.Args().Present() && (err != nil || !info.IsDir()) {
		module = cmd.Args().First()
	}
	if module != "" {
		_, err = os.Stat(module)
		return module, cases, err
	}
	p, err := builtProject(ctx, cmd, r.drivers)
	if err != nil {
		return "", "", err
	}
	return p.artefact(), cmp.Or(cases, filepath.Join(p.folder, filepath.FromSlash(p.Cases))), nil
}

// configure returns the transform to replay through. Flags take precedence over the settings in a file of cases.
func (r *replayer) configure(ctx context.Context, cmd *cli.Command) (*config.Transform, error) {
	module, cases, err := r.replayed(ctx, cmd)
	if err != nil {
		return nil, err
	}
	options := api.Options{"on": json.RawMessage(`"publish"`), "subjects": json.RawMessage(`">"`)}
	if cases != "" {
		suite, err := plugintest.Read(cases)
		if err != nil {
			return nil, err
		}
		options["config"] = suite.Settings
		if err := json.Unmarshal(suite.Runtime, &options); err != nil && len(suite.Runtime) > 0 {
			return nil, fmt.Errorf("%s: runtime: %w", cases, err)
		}
		if err := grantPublishing(options, suite.Services); err != nil {
			return nil, fmt.Errorf("%s: runtime: %w", cases, err)
		}
	}
	given, err := r.readOptions(cmd)
	if err != nil {
		return nil, err
	}
	if given[grantsKey] != nil {
		given[grantsKey], err = mergeGrants(options[grantsKey], given[grantsKey])
		if err != nil {
			return nil, fmt.Errorf("%s: runtime: %w", cases, err)
		}
	}
	maps.Copy(options, given)
	path, err := abspath.Of(module)
	if err != nil {
		return nil, err
	}
	block := map[string]any{"name": filepath.Base(module), runtimeOf(module): path}
	for name, value := range options {
		if string(value) != "null" {
			block[name] = value
		}
	}
	text, err := json.Marshal(block)
	if err != nil {
		return nil, err
	}
	tree, err := option.ParseJSON("options", text)
	if err != nil {
		return nil, err
	}
	var report option.Report
	configured := config.ReadTransform(tree, &report)
	if err := report.Err(); err != nil {
		return nil, withoutPositions(err)
	}
	if configured.WASM == "" {
		return configured, nil
	}
	h, err := openPluginFile(r.drivers, module, option.WriteJSON(configured.Beside).Text, nil)
	if err != nil {
		return configured, nil //nolint:nilerr // opening the transform reports it, with more advice
	}
	return configured, h.checkGrants(cases)
}

// grantPublishing adds the grant "publish" of a file of cases to options. services may be nil.
func grantPublishing(options api.Options, services *plugintest.Services) error {
	if services == nil || len(services.Publish) == 0 {
		return nil
	}
	grants, err := json.Marshal(map[string][]string{"publish": services.Publish})
	if err != nil {
		return err
	}
	options[grantsKey], err = mergeGrants(options[grantsKey], grants)
	return err
}

// withoutPositions removes the positions in the JSON that configure has written, which the user has never seen.
func withoutPositions(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(regexp.MustCompile(`(?m)^options:\d+:\d+: `).ReplaceAllString(err.Error(), ""))
}

// accountOf asks the server for the user's account. If it does not say, that is the default account.
func accountOf(conn *nats.Conn) string {
	var info struct{ Data struct{ Account string } }
	if m, err := conn.Request("$SYS.REQ.USER.INFO", nil, 2*time.Second); err == nil {
		_ = json.Unmarshal(m.Data, &info) // an invalid response names no account
	}
	return cmp.Or(info.Data.Account, account.Default)
}

// replayReport is the result of a replay.
type replayReport struct {
	Stream   string           `json:"stream"`
	Verdicts observe.Verdicts `json:"verdicts"`
	// Skipped counts the messages that the transform's subjects do not select.
	Skipped    uint64           `json:"skipped"`
	Publishing int              `json:"publishing,omitempty"` // messages with publications
	Cost       observe.Cost     `json:"cost"`
	Examples   []observe.Sample `json:"examples,omitempty"`

	out     io.Writer // if set, it gets the examples instead
	keepAll bool      // every message is an example
	failure error     // about the first message that failed

	offered transform.Parts // that any replayed message has
}

// fill replays a stream, or up to limit messages of it unless that is 0.
func (r *replayReport) fill(ctx context.Context, stream *streamReader, replay *transforms.Replay, limit uint64) error {
	wantsMore := func(pending int) bool { return limit == 0 || r.Verdicts.Total()+uint64(pending) < limit }
	for !stream.done() && wantsMore(0) {
		stored, err := stream.read(ctx)
		if err != nil {
			return err
		}
		var messages []transform.Message
		var sequences []uint64
		for _, m := range stored {
			switch {
			case !wantsMore(len(messages)):
			case replay.Selects([]byte(m.Subject)):
				messages = append(messages,
					transform.Message{Subject: []byte(m.Subject), Header: m.Header, Payload: m.Payload})
				sequences = append(sequences, m.Sequence)
			default:
				r.Skipped++
			}
		}
		for i, sample := range replay.Run(ctx, messages) {
			r.offered |= partsOf(messages[i])
			sample.Sequence = sequences[i]
			r.add(sample)
		}
	}
	r.Cost = replay.Cost()
	return ctx.Err()
}

func (r *replayReport) add(sample observe.Sample) {
	verdict := sample.Result.Verdict
	if verdict == observe.Failed && r.failure == nil {
		r.failure = fmt.Errorf("the transform failed on message %d: %s",
			sample.Sequence, observe.Text(sample.Result.Reason))
	}
	count := r.Verdicts.Count(verdict)
	isExample := count <= observe.MaxExamples && verdict != transform.Unchanged.String()
	if len(sample.Result.Published) > 0 {
		r.Publishing++
		isExample = isExample || r.Publishing <= observe.MaxExamples
	}
	switch {
	case !r.keepAll && !isExample:
	case r.out == nil:
		r.Examples = append(r.Examples, sample)
	default:
		fmt.Fprintf(r.out, "Message %d: %s\n", sample.Sequence, verdict)
		sample.Print(r.out)
	}
}

// whyEmpty returns the error of a replay that began at a sequence, and has given the transform no message.
func (r *replayReport) whyEmpty(from uint64) error {
	switch {
	case r.Skipped > 0:
		return fmt.Errorf("nothing was tested: the transform selects no message of %s; see --subjects and --except",
			r.Stream)
	case from > 1:
		return fmt.Errorf("nothing was tested: stream %s has no message from sequence %d on", r.Stream, from)
	}
	return fmt.Errorf("nothing was tested: stream %s is empty", r.Stream)
}

func (r *replayReport) printSummary() {
	v := r.Verdicts
	fmt.Fprintf(r.out, "Replayed %d messages of %s: %d unchanged, %d replaced, %d dropped, %d rejected, %d failed\n",
		v.Total(), r.Stream, v.Unchanged, v.Replaced, v.Dropped, v.Rejected, v.Failed)
	if r.Publishing > 0 {
		fmt.Fprintf(r.out, "The transform would publish about %d of them\n", r.Publishing)
	}
	if r.Skipped > 0 {
		fmt.Fprintf(r.out, "Skipped %d messages on other subjects\n", r.Skipped)
	}
	if v.Total() > 0 {
		fmt.Fprintf(r.out, "Cost per message: %s\n", r.Cost)
	}
}
