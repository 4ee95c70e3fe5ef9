package main

import (
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// documentation returns the pages that a release ships, and the files for monitoring, at their paths in the repository.
// A linked page comes along, unless it is about the tests. A link to any other file becomes text, so none is dead.
func documentation(repository fs.FS) (contents, error) {
	files := contents{}
	for _, source := range []string{"LICENSE", "README.md", "docs", "deploy/prometheus", "deploy/grafana"} {
		if err := files.add(repository, source, source); err != nil {
			return nil, err
		}
	}
	for pending := files.paths(); len(pending) > 0; pending = pending[1:] {
		for _, l := range linksOf(repository, pending[0], files[pending[0]].data) {
			_, shipped := files[l.target]
			if shipped || path.Ext(l.target) != ".md" || strings.HasPrefix(l.target, "test/") {
				continue
			}
			if err := files.add(repository, l.target, l.target); err != nil {
				return nil, err
			}
			pending = append(pending, l.target)
		}
	}
	for name, f := range files {
		text := string(f.data)
		for _, l := range linksOf(repository, name, f.data) {
			if _, shipped := files[l.target]; !shipped {
				text = strings.ReplaceAll(text, l.markup, l.asText())
			}
		}
		files[name] = file{data: []byte(text)}
	}
	return files, nil
}

// link is a Markdown link to a file or folder of the repository.
type link struct{ markup, text, target string }

var markdownLink = regexp.MustCompile(`\[([^\[\]]+)\]\(([^()\s#]+)(?:#[^()\s]*)?\)`)

// linksOf returns the links of a page. Code that only looks like a link names no file, and neither does a URL.
func linksOf(repository fs.FS, page string, data []byte) (links []link) {
	if path.Ext(page) != ".md" {
		return nil
	}
	for _, match := range markdownLink.FindAllStringSubmatch(string(data), -1) {
		target := path.Join(path.Dir(page), match[2])
		if _, err := fs.Stat(repository, target); err == nil {
			links = append(links, link{markup: match[0], text: match[1], target: target})
		}
	}
	return links
}

func (l link) asText() string {
	if strings.Trim(l.text, "`") == l.target {
		return "`" + l.target + "` in the source"
	}
	return l.text + " (`" + l.target + "` in the source)"
}
