package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestBuild(t *testing.T) {
	const revision = "0123456789abcdef"
	tests := []struct {
		name string
		info debug.BuildInfo
		want Build
	}{
		{"release", debug.BuildInfo{
			Main:     debug.Module{Path: module, Version: "v1.2.3"},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: revision}},
		}, Build{"1.2.3", "0123456"}},
		{"checkout without a tag", debug.BuildInfo{
			Main:     debug.Module{Path: module, Version: "v0.0.0-20260102030405-0123456789ab+dirty"},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: revision}},
		}, Build{"0.13.0-20260102030405-0123456789ab+dirty", "0123456"}},
		{"download without a tag", debug.BuildInfo{
			Main: debug.Module{Path: module, Version: "v0.0.0-20260102030405-0123456789ab"},
		}, Build{Version: "0.0.0-20260102030405-0123456789ab"}},
		{"working copy", debug.BuildInfo{Main: debug.Module{Path: module, Version: "(devel)"}},
			Build{Version: "0.13.0-devel"}},
		{"another program", debug.BuildInfo{
			Main: debug.Module{Path: "example.com/broker", Version: "v9.9.9"},
			Deps: []*debug.Module{
				{Path: "example.com/other", Version: "v8.0.0"},
				{Path: module, Version: "v1.2.3"},
			},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: revision}},
		}, Build{Version: "1.2.3"}},
		{"from a folder", debug.BuildInfo{Deps: []*debug.Module{{Path: module, Version: "v0.0.0"}}},
			Build{Version: "0.13.0-devel"}},
		{"unknown", debug.BuildInfo{Main: debug.Module{Path: "example.com/broker"}}, Build{Version: "0.13.0-devel"}},
	}
	for _, test := range tests {
		if got := buildOf(&test.info); got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, got, test.want)
		}
	}
	if text := (Build{}).CommitText(); text != "not set" {
		t.Errorf("an unknown commit is shown as %q", text)
	}
}
