//go:build simulation

package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/trellismq/trellis/cmd/commands"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/streams/doctor"
)

// To recover, the operator starts servers and runs the commands that `trellis doctor` prints, and nothing else.

// findings reads the output of `trellis doctor --json`.
func findings(output string) ([]doctor.Finding, error) {
	var result doctor.Result
	if err := json.Unmarshal([]byte(output), &result); err != nil {
		return nil, errors.New(output)
	}
	return result.Findings, nil
}

// well fails with what doctor prints, unless all is well.
func (w *world) well() error {
	_, err := w.command(w.servers[0], "doctor")
	return err
}

// acceptLosses ends the waits of the metadata and the streams. The operator means to bring every server back, and so
// gives up neither a server nor a whole stream, and revives no stream that the metadata lacks.
func (w *world) acceptLosses(s *server) error {
	_, unwell := w.command(s, "doctor", "--json")
	if unwell == nil {
		return nil
	}
	found, err := findings(unwell.Error())
	for _, f := range found {
		keeps := strings.HasPrefix(f.Name, "server:") || strings.Contains(f.Loss, "the whole stream")
		if f.Accept == nil || keeps || f.Name == doctor.Replicas {
			continue
		}
		out, failure := w.command(s, append(f.Accept[1:], "--yes")...)
		w.logf("doctor: %s %s: %s %v", f.Name, f.Summary, out, failure)
		err = errors.Join(err, failure)
	}
	return err
}

// offline runs a command for a stopped server, and returns its standard output.
func (s *server) offline(args ...string) string {
	var out, complaints bytes.Buffer
	tool := &process{server: s, disks: newDisks(s)}
	code := commands.Run(context.Background(), program.Process{Args: args, Stdout: &out, Stderr: &complaints},
		tool.drivers())
	s.w.logf("trellis %s on %s exits with %d: %s%s", strings.Join(args, " "), s, code, &out, &complaints)
	return out.String()
}

// examine returns what doctor finds on a stopped server.
func (s *server) examine() []doctor.Finding {
	found, err := findings(s.offline("doctor", "--json", "-c", s.writeConfig()))
	if err != nil {
		s.w.violate(stuck, "doctor cannot examine %s: %v", s, err)
	}
	return found
}

// acceptOffline gives up those losses of a stopped server whose findings have a text.
func (s *server) acceptOffline(text string) {
	for _, f := range s.examine() {
		if f.Accept != nil && strings.Contains(fmt.Sprint(f.Name, " ", f.Summary), text) {
			s.offline(append(f.Accept[1:], "--yes")...)
		}
	}
}

var putBackAdvice = regexp.MustCompile("`trellis (store put-back .* --from) DIRECTORY`")

// putBack gives a stopped server an intact copy of a store's files, if doctor asks for one.
func (s *server) putBack(store string, intact image) {
	for _, f := range s.examine() {
		advice := putBackAdvice.FindStringSubmatch(f.Advice)
		if advice == nil || f.Name != doctor.StoreName(store) {
			continue
		}
		snapshot := s.dir + "-snapshot"
		must(os.MkdirAll(snapshot, 0o700))
		intact.writeTo(snapshot)
		command := append(strings.Fields(strings.ReplaceAll(advice[1], "'", "")), snapshot)
		// The copy lacks the logs that were created as the server was killed, and there is no better one.
		if strings.Contains(s.offline(command...), "the copy lacks") {
			s.offline(append(command, "--yes")...)
		}
		s.acceptOffline(f.Name + " lacks")
	}
}
