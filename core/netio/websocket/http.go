package websocket

import (
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/netio"
)

const (
	// maxHead is the size limit in bytes of a request or response with its headers.
	maxHead = 32 << 10
	keySize = 16

	noMaskingHeader  = "Nats-No-Masking"
	extensionsHeader = "Sec-WebSocket-Extensions"
	deflateName      = "permessage-deflate"
	deflateExtension = deflateName + "; server_no_context_takeover; client_no_context_takeover"
)

var errHeadTooLarge = fmt.Errorf("the headers exceed %d bytes", maxHead)

// readHead reads a request or response up to its empty line.
func readHead(socket *netio.Conn, deadline time.Time) (head []byte, err error) {
	for {
		line, err := socket.ReadLine(time.Until(deadline), maxHead-len(head))
		if head = append(head, line...); len(head) > maxHead || err != nil && len(head)+socket.Buffered() > maxHead {
			return nil, errHeadTooLarge
		}
		if err != nil || string(line) == "\r\n" || string(line) == "\n" {
			return head, err
		}
		if len(head) == len(line) && !strings.Contains(string(line), "HTTP/") {
			return head, nil // another protocol, which the parser will refuse
		}
	}
}

// acceptKey returns the answer to a Sec-WebSocket-Key.
func acceptKey(key string) string {
	sum := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// elements yields the parameters of each element of a list header that has the given name.
func elements(h http.Header, header, name string) iter.Seq[string] {
	return func(yield func(parameters string) bool) {
		for _, value := range h.Values(header) {
			for element := range strings.SplitSeq(value, ",") {
				if first, parameters, _ := strings.Cut(element, ";"); sameToken(first, name) && !yield(parameters) {
					return
				}
			}
		}
	}
}

// findElement returns the parameters of the first element of a list header that has the given name.
func findElement(h http.Header, header, name string) (parameters string, found bool) {
	for parameters := range elements(h, header, name) {
		return parameters, true
	}
	return "", false
}

// findParameter returns the value of one of an element's parameters, without quotes.
func findParameter(parameters, name string) (value string, found bool) {
	for parameter := range strings.SplitSeq(parameters, ";") {
		if key, value, _ := strings.Cut(parameter, "="); sameToken(key, name) {
			return strings.Trim(value, " \t\""), true
		}
	}
	return "", false
}

func hasToken(h http.Header, header, token string) bool {
	_, found := findElement(h, header, token)
	return found
}

func sameToken(text, token string) bool { return strings.EqualFold(strings.Trim(text, " \t"), token) }
