package stanstore

import "testing"

func TestDSNDropsTheTimeoutsOfPostgreSQLOnly(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"postgres", "dbname=a readTimeout=5s writeTimeout=5s", "dbname=a"},
		{"postgres", "password='x readTimeout=1s' dbname=a", "password='x readTimeout=1s' dbname=a"},
		{"postgres", "postgres://u:p@h/a?readTimeout=5s&sslmode=disable", "postgres://u:p@h/a?sslmode=disable"},
		{"postgres", "postgres://u:p@h/a", "postgres://u:p@h/a"},
		{"mysql", "u:p@/a?readTimeout=5s", "u:p@/a?readTimeout=5s"},
	} {
		if got := DSN(c[0], c[1]); got != c[2] {
			t.Errorf("%s %q: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
