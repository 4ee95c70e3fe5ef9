package diagnosis

import (
	"fmt"
	"strings"
	"unicode"
)

// Wait returns the condition of something that waits.
func Wait(on, summary, advice string) Condition {
	return Condition{State: Waiting, On: on, Summary: summary, Advice: advice}
}

// Warn returns the condition of something that serves, but needs attention.
func Warn(summary, advice string) Condition {
	return Condition{State: Serving, Warning: true, Summary: summary, Advice: advice}
}

// Unavailable returns the condition of a stream whose store fails to read messages. Only if the store says which ones
// it lacks can they be given up.
func Unavailable(cause error, saysWhich bool) Condition {
	c := Wait("its store", fmt.Sprintf("waits for its store: %v", cause),
		StoreAdvice(cause, "Make the disk, database or object store reachable again."))
	if saysWhich {
		c.Advice = "Bring the missing files or objects back, or start the servers with other copies."
		c.Loss = "the unavailable messages"
	}
	return c
}

// StreamName returns the name by which `trellis doctor` knows a stream of JetStream.
func StreamName(account, stream string) string { return account + "/" + stream }

// Name is StreamName for any kind of stream in the engine.
func Name(kind, account, stream string) string {
	if kind == "stan" {
		return "streaming:" + account + ":" + stream
	}
	return StreamName(account, stream)
}

// AskDoctor follows the advice for a wait that may pass. A server cannot know whether another one will return, so its
// log and its health check never offer to give up what that one holds.
const AskDoctor = "If the wait does not end, run `trellis doctor`."

// Explain returns the text of an error about the named thing, with the advice that `trellis doctor` gives for it.
func Explain(name string, err error) string {
	text, c := err.Error(), Of(err)
	if !strings.Contains(text, c.Advice) {
		text += ". " + c.Advice
	}
	explained := strings.Contains(text, "--accept-loss") || strings.Contains(text, AskDoctor)
	if c.State != Waiting || c.Loss == "" || explained {
		return text
	}
	next := Offer(c.Loss, AcceptCommand(name))
	if c.MayPass {
		next = AskDoctor
	}
	return strings.TrimSuffix(text, ".") + ". " + next
}

// AcceptCommand returns the command that gives up what the named thing waits for.
func AcceptCommand(name string) []string { return []string{"trellis", "doctor", "--accept-loss", name} }

// Offer returns the sentence that says how to accept a loss.
func Offer(loss string, command []string) string {
	return "To give up " + loss + ": " + CommandLine(command...)
}

// CommandLine joins words, and quotes those that a shell would change.
func CommandLine(words ...string) string {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_./:%@", r)
	}
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = word
		if strings.ContainsFunc(word, special) {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
