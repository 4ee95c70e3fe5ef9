package httpapi_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"
)

// Python's clients read only after they have sent the whole request, and give up if that fails.
func TestCallerThatSendsItsWholeBodyFirstGetsTheRefusal(t *testing.T) {
	t.Parallel()
	body := string(make([]byte, 12<<20)) // more than the sockets buffer
	overHTTP1(t, app(""), func(t *testing.T, s *site) {
		for _, test := range []struct {
			user, line     string
			chunked, close bool
			status         int
		}{
			{"app", "POST /v1/publish/a", false, false, 413},
			{"app", "POST /v1/request/a", true, false, 413},
			{"app", "POST /v1/store/a", false, true, 413},
			{"app", "PUT /v1/kv/b/k", true, true, 413},
			{"app:wrong", "POST /v1/publish/a", false, false, 401},
			{"app", "POST /v1/publish/a..b", true, false, 400},
			{"app", "POST /v2/publish/a", false, true, 404},
		} {
			conn, request := s.dial(), s.newRequest(test.user, test.line, body)
			request.Close = test.close
			if test.chunked {
				request.ContentLength = -1
			}
			if err := request.Write(conn); err != nil {
				t.Errorf("%+v: %v", test, err)
				continue
			}
			s.read(s.receive(conn, request)).expect(test.status, "")
		}
	})
}

func TestRefusedBodyIsReadOnlyUpToALimit(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	chunk := fmt.Appendf(nil, "100000\r\n%s\r\n", bytes.Repeat([]byte("x"), 1<<20))
	for _, framing := range []string{"Transfer-Encoding: chunked", "Content-Length: 1000000000000"} {
		conn := s.dial()
		_, err := io.WriteString(conn, "POST /v1/publish/a HTTP/1.1\r\nHost: h\r\n"+framing+"\r\n\r\n")
		s.check(err)
		for mebibytes := 0; err == nil; mebibytes++ {
			if mebibytes > 256 {
				t.Fatalf("%s: the server keeps reading", framing)
			}
			_, err = conn.Write(chunk)
		}
	}
}
