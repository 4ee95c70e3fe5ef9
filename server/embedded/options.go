package embedded

import (
	"errors"
	"log/slog"
	"os"
	"strconv"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

// Options have the fields of server.Options, which describes them.
type Options struct {
	ConfigFile string
	Config     string
	Host       string
	Port       int
	ServerName string
	JetStream  bool
	StoreDir   string
	Configure  func(*config.Options)
	DontListen bool
	Drivers    *host.Drivers
	Modules    []module.Module
	Logger     *slog.Logger
	Clock      clock.Clock
}

// configName stands for Options.Config in the positions of errors.
const configName = "config"

// reader is [config.Read] or [config.ReadForReload].
type reader func(name string, tree *option.Value) (*config.Options, *option.Report)

// load builds the configuration and logs its warnings.
func (o *Options) load(log *logger, read reader) (*config.Options, error) {
	c, report, err := o.parse(read)
	if err != nil {
		return nil, err
	}
	if err := report.Err(); err != nil {
		return nil, err
	}
	flags, err := config.ParseFlags(o.flags(c))
	if err != nil {
		return nil, err
	}
	if err := flags.Overrides.Apply(c); err != nil {
		return nil, err
	}
	if o.Configure != nil {
		o.Configure(c)
	}
	for _, warning := range report.Lines() {
		log.Warnf("%s", warning)
	}
	for _, name := range processOptions {
		if pos := c.Pos(name); !pos.IsZero() {
			log.Warnf("%v: option %q is ignored by an embedded server", pos, name)
		}
	}
	return c, nil
}

// processOptions are the options that only cmd/program applies.
var processOptions = []string{
	"pid_file", "ports_file_dir", "prof_port", "prof_block_rate", "log_file", "syslog", "remote_syslog",
}

func (o *Options) parse(read reader) (*config.Options, *option.Report, error) {
	switch {
	case o.ConfigFile != "" && o.Config != "":
		return nil, nil, errors.New("options ConfigFile and Config cannot be combined")
	case o.ConfigFile != "":
		tree, err := config.Parse(o.ConfigFile, os.LookupEnv)
		if err != nil {
			return nil, nil, err
		}
		c, report := read(o.ConfigFile, tree)
		return c, report, nil
	case o.Config == "":
		return config.Default(), new(option.Report), nil
	}
	tree, err := conf.Parse(configName, []byte(o.Config), os.LookupEnv, syntax.ReadFile)
	if err != nil {
		return nil, nil, err
	}
	c, report := read(configName, tree)
	return c, report, nil
}

// flags returns the fields as command line flags, so that they override c under the same rules.
func (o *Options) flags(c *config.Options) []string {
	unset := func(name string) bool { return c.Pos("listen").IsZero() && c.Pos(name).IsZero() }
	var flags []string
	switch {
	case o.Host != "":
		flags = append(flags, "--addr="+o.Host)
	case unset("host"):
		flags = append(flags, "--addr=127.0.0.1")
	}
	switch {
	case o.Port != 0:
		flags = append(flags, "--port="+strconv.Itoa(o.Port))
	case unset("port"):
		flags = append(flags, "--port=-1")
	}
	if o.ServerName != "" {
		flags = append(flags, "--name="+o.ServerName)
	}
	if o.JetStream {
		flags = append(flags, "--jetstream")
	}
	if o.StoreDir != "" {
		flags = append(flags, "--store_dir="+o.StoreDir)
	}
	return flags
}
