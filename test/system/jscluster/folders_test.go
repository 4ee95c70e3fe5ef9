//go:build integration

package jscluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestServerWithoutAFolderOfItsStoreRejoins(t *testing.T) {
	for _, folders := range []string{"journal", "segments", "journal segments"} {
		t.Run(folders, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := stopWithStream(t)
				s := c.Servers[2]
				for _, store := range []string{storeOf(t, s), filepath.Join(storeOf(t, s), "cluster-meta")} {
					for folder := range strings.FieldsSeq(folders) {
						check(t, os.RemoveAll(filepath.Join(store, folder)))
					}
				}
				app := connect(t, c.start().Servers[0], "app")
				app.lead("S", s.Name)
				app.expectMessages("S", 5)
			})
		})
	}
}
