package guestgrant

import (
	"encoding/json"
	"strings"

	"github.com/trellismq/trellis/internal/base/snippet"
)

// Files is the grant of a folder, which a deployed module cannot have.
const Files = "files"

// examples holds the value that a remedy suggests, for each grant that is not a switch.
var examples = map[string]string{"state": "1MB", Files: "FOLDER"}

// Names are names of grants.
type Names []string

// Flag returns the flag that gives the grants, such as "--grants log,state=1MB".
func (names Names) Flag() string {
	members := make([]string, len(names))
	for i, name := range names {
		members[i] = name
		if example, hasValue := examples[name]; hasValue {
			members[i] += "=" + example
		}
	}
	return "--grants " + strings.Join(members, ",")
}

// Settings returns the members of a grants block that gives the grants.
func (names Names) Settings() []snippet.Setting {
	settings := make([]snippet.Setting, len(names))
	for i, name := range names {
		settings[i] = snippet.Set(name, true)
		if example, hasValue := examples[name]; hasValue {
			settings[i] = snippet.Set(name, example)
		}
	}
	return settings
}

// JSON returns a grants block that gives the grants, as a JSON object.
func (names Names) JSON() json.RawMessage {
	members := make(map[string]any)
	for _, name := range names {
		members[name] = true
		if example, hasValue := examples[name]; hasValue {
			members[name] = example
		}
	}
	text, _ := json.Marshal(members) // cannot fail for strings and booleans
	return text
}

// MissingError says that a module imports functions whose grants it lacks.
type MissingError struct {
	Names  Names  // sorted
	Remedy string // in sentences
}

func (e *MissingError) Error() string {
	const maxBeside = 100 // the position and the name of a module come before
	separator := ". "
	if firstLine, _, _ := strings.Cut(e.Remedy, "\n"); len(firstLine) > maxBeside {
		separator = ".\n  "
	}
	return "missing grants: " + strings.Join(e.Names, ", ") + separator + e.Remedy
}

// Addition returns a clause such as "`grants { log: true }` to OWNER", which follows "Add". If the owner has that block
// already, a second one would replace it, so the clause names its members instead.
func Addition(syntax snippet.Syntax, block, owner string, exists bool, members []snippet.Setting) string {
	if !exists {
		return syntax.Format(snippet.Block(block, members...)) + " to " + owner
	}
	texts := make([]string, len(members))
	for i, member := range members {
		texts[i] = syntax.Format(member)
	}
	return strings.Join(texts, " and ") + " to the `" + block + "` of " + owner
}
