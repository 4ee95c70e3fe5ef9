// Package usage marks errors in the command line. They end the program with exit code 2 and a pointer to the help.
package usage
