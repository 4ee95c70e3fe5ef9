package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
)

// A line that is too long would end the login, and look like an outage.
func TestNoLengthOfANameEndsTheLogin(t *testing.T) {
	t.Parallel()
	const limit = 512
	longInbox := fmt.Sprintf(`{ user: long, password: secret, permissions: { subscribe: "_INBOX.%s.>" } }`,
		strings.Repeat("i", 200))
	s := start(t, fmt.Sprintf("max_control_line: %d\n", limit)+app(longInbox))
	s.withData()
	for _, user := range []string{"app", "long"} {
		for _, line := range []string{
			"POST /v1/publish/orders.@", "POST /v1/request/orders.@", "POST /v1/store/orders.@",
			"POST /v1/store/orders.a?inbox_prefix=@", "GET /v1/kv/b/@", "PUT /v1/kv/b/@", "DELETE /v1/kv/b/@",
			"GET /v1/kv/@/k", "GET /v1/kv/b/k?domain=@", "PUT /v1/kv/b/k?domain=@", "DELETE /v1/kv/b/k?domain=@",
			"GET /v1/kv/" + strings.Repeat("b", 255) + "/k?inbox_prefix=@", "GET /v1/streams/@/events",
			"GET " + ordersPath + "?domain=@", "GET " + ordersPath + "?subject=orders.@",
			"GET " + ordersPath + "?inbox_prefix=@", "GET /v1/subscribe/@", "GET /v1/subscribe/a?queue=@",
		} {
			for _, size := range []int{240, 300, 360, 440, 480, limit + 1, 30_000} {
				r, err := s.http.Do(s.newRequest(user, strings.Replace(line, "@", strings.Repeat("x", size), 1), ""))
				s.check(err)
				if r.StatusCode < 400 && size <= limit {
					r.Body.Close()
					continue
				}
				body := s.read(r).body
				noSuchDomain := size <= limit && strings.Contains(body, "in this domain")
				if r.StatusCode/100 != 4 && !noSuchDomain {
					t.Errorf("%s, %.50s with %d bytes: %.200s", user, line, size, body)
				}
			}
		}
	}
	if log := fmt.Sprint(s.Log()); strings.Contains(strings.ToLower(log), "maximum control line") {
		t.Errorf("the server has got a long line: %.2000s", log)
	}
	s.do("app:"+strings.Repeat("x", 30_000), publishLine, "").expect(431, "")
}
