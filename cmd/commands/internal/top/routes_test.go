package top

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestClusterShowsOneRowPerServer(t *testing.T) {
	t.Parallel()
	pages := map[string]string{
		"/varz": `{"cluster":{"name":"C1","cluster_port":6222}}`, "/connz": `{}`,
		"/routez": `{"routes":[{"remote_name":"b\u001b","in_msgs":1},{"remote_name":"a","out_msgs":2,"subscriptions":4},
			{"remote_name":"a","out_msgs":3,"pending_size":7}]}`,
	}
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, pages[r.URL.Path])
	}))
	defer site.Close()
	snap, err := (&source{base: site.URL, client: site.Client()}).poll(t.Context(), query{})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := (&view{delimiter: ","}).write(&out, snap, query{}); err != nil {
		t.Fatal(err)
	}
	want := "Cluster:,C1,Peers:,2\n" + strings.Join(routeColumns, ",") + "\na,2,4,7,5,0,0,0\nb?,1,0,0,0,1,0,0\n"
	if !strings.Contains(out.String(), want) {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}
