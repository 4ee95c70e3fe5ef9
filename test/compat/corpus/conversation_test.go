//go:build integration

package corpus_test

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// services is what the names of all calls of version 1 begin with.
const services = "/trellis.plugin.v1."

// The calls that need care. Those that last are made once for many messages.
const (
	describe = "Plugin/Describe"
	open     = "Plugin/Open"
)

var lasting = map[string]bool{open: true, "Transformer/Transform": true, "Store/Submit": true}

// instanceHeader has, in each call into a driver, the ID that the plugin has chosen for that driver.
const instanceHeader = "trellis-instance"

// event is one message of a conversation.
type event struct {
	broker  bool // says it, and not the plugin
	call    string
	message []byte
}

func (e event) String() string {
	who := "plugin"
	if e.broker {
		who = "broker"
	}
	return fmt.Sprintf("%s %s 0x%x", who, e.call, e.message)
}

// cutInstance returns the driver's ID if the event is the plugin's Opened, and the message without that ID.
func (e event) cutInstance() (id string, rest []byte) {
	const (
		openedTag   = "\x0a" // of ToBroker.opened
		instanceTag = "\x08" // of Opened.instance, which comes first
	)
	field, isOpened := bytes.CutPrefix(e.message, []byte(openedTag))
	opened, _ := protowire.ConsumeBytes(field)
	value, hasInstance := bytes.CutPrefix(opened, []byte(instanceTag))
	number, size := protowire.ConsumeVarint(value)
	if e.broker || e.call != open || !isOpened || !hasInstance || size < 0 {
		return "", e.message
	}
	return strconv.FormatUint(number, 10), protowire.AppendBytes([]byte(openedTag), value[size:])
}

// readConversation reads a conversation: a line for each message, in the order in which they were said.
func readConversation(path string) (all []event, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		words := strings.Split(lines.Text(), " ")
		if len(words) != 3 {
			return nil, fmt.Errorf("%s: %q is no message", path, lines.Text())
		}
		message, err := hex.DecodeString(strings.TrimPrefix(words[2], "0x"))
		if err != nil {
			return nil, err
		}
		all = append(all, event{words[0] == "broker", words[1], message})
	}
	return all, nil
}

// versions lists the folders of the corpus.
func versions(t *testing.T) []string {
	t.Helper()
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), "version") {
			all = append(all, e.Name())
		}
	}
	if len(all) == 0 {
		t.Fatal("the corpus is empty")
	}
	return all
}

// raw lets gRPC carry messages as they are.
type raw struct{}

func (raw) Name() string { return "proto" }

func (raw) Marshal(v any) ([]byte, error) { return *v.(*[]byte), nil }

func (raw) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = append([]byte(nil), data...)
	return nil
}
