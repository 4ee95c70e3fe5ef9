package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/digest"
	"github.com/trellismq/trellis/core/config/emptyvalue"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/core/config/tomlconf"
	"github.com/trellismq/trellis/sdk/option"
)

// Environment looks up a variable of the process's environment, as os.LookupEnv
// does.
type Environment func(name string) (value string, found bool)

// languageRows are applied by the parsers.
var languageRows = []option.Binding[*Options]{
	option.Into(option.Switch("expand_variables").
		Doc("Replace ${NAME} and ${file:PATH} in the strings of this file and of those that it includes."),
		func(o *Options) *bool { return &o.ExpandVariables }),
}

// Load reads a configuration file: TOML when its name ends in .toml, else the
// NATS configuration language.
//
// An error means that the file could not be read or does not follow its
// syntax. What is wrong with the options is in the report, all of it at once; the
// options must not be used when the report holds errors, and a strict caller (a
// syntax check) refuses warnings, too.
func Load(path string, env Environment) (*Options, *option.Report, error) {
	tree, err := Parse(path, env)
	if err != nil {
		return nil, nil, err
	}
	options, report := Read(path, tree)
	return options, report, nil
}

// Parse is the first half of [Load]: it reads the file, and what it includes, into
// a tree that [Read] checks.
func Parse(path string, env Environment) (*option.Value, error) {
	return ParseFrom(syntax.NewSource(syntax.ReadFile), path, env)
}

// ParseFrom is [Parse] with another source of files.
func ParseFrom(source syntax.Source, path string, env Environment) (*option.Value, error) {
	data, err := source.Read(path)
	if err != nil {
		return nil, err
	}
	parse := conf.ParseFrom
	if IsTOML(path) {
		parse = tomlconf.ParseFrom
	}
	tree, err := parse(source, path, data, env)
	var value *conf.ValueError
	if errors.As(err, &value) && value.Pos.File != "" { // its text has no position; a variable's error has its own
		return nil, fmt.Errorf("%v: %w", value.Pos, err)
	}
	if err != nil {
		return nil, err
	}
	return mergeBlocks(tree), nil
}

// IsTOML reports whether the file of that name is read as TOML.
func IsTOML(path string) bool { return strings.EqualFold(filepath.Ext(path), ".toml") }

// Read checks a parsed configuration. name is what messages call it.
func Read(name string, tree *option.Value) (*Options, *option.Report) {
	return readTree(name, tree, false)
}

// ReadForReload is [Read] for a server that is running. It leaves the files of resolver_tls to the URL resolver.
// Internal use: only the server needs it.
func ReadForReload(name string, tree *option.Value) (*Options, *option.Report) {
	return readTree(name, tree, true)
}

func readTree(name string, tree *option.Value, isReload bool) (*Options, *option.Report) {
	report := new(option.Report)
	if len(tree.Fields) == 0 {
		report.Warnf(option.Position{}, "%s: config has no values or is empty", name)
	}
	tree = mergeBlocks(tree) // for a tree that Parse has not made
	conf.WarnTruncated(tree, report)
	syntax.WarnInvisible(tree, report)
	hashed := replaceAccountHashes(tree, report)
	empty := emptyvalue.Check(tree)
	options := root().Read(option.NewNode("", option.Position{File: name}, hashed, report))
	options.Operator.reportResolverFiles(isReload, report)
	options.gaps.always = empty.Unprotected
	if len(report.Errors) == 0 {
		checkEmptyLogins(options, tree, &empty.Report)
	}
	report.Errors = append(empty.Errors, report.Errors...)
	options.EmptyValues = empty.Warnings
	if len(report.Errors) == 0 {
		checkAccountTemplates(options, report)
		addNamedInstances(options, report)
	}
	if len(report.Errors) == 0 {
		pos := options.Pos("accounts")
		checkExchange(options, option.NewNode("accounts", pos, nil, report))
	}
	// Either asks for a kind of trace, and so for a trace; a flag can still say no.
	if l := &options.Logging; l.TraceVerbose || l.TraceHeaders {
		l.Trace = true
	}
	options.Files.setAdminSocket()
	checkMergeBlocks(options, report)
	checkReplacedTransforms(tree, report)
	checkReplacedProtections(options, tree, topLevel())
	checkMisreadTexts(options, tree, topLevel(), false)
	options.Digest = digest.Digest(tree)
	filetext.Files(tree.FileTexts).Report(report)
	return options, report
}
