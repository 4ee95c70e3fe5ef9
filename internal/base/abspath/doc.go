// Package abspath makes paths absolute in the way in which the operating system resolves them.
//
// After `cd current` through a link, a shell sets the variable PWD to the link, and filepath.Abs starts from there. A
// leading ".." then leads to the parent of the link. The system starts from the link's target, so code that mixes the
// two forms of one path uses two folders.
package abspath
