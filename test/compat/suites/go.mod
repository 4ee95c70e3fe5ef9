module github.com/trellismq/trellis/test/compat/suites

go 1.27.0
