// Package observe defines what servers report about their plugins: verdict counts, samples of a transform's input and
// output, and the result of a shadow run.
//
// The types are the JSON on the wire, and print themselves for the commands. Client data is always quoted when it is
// printed, so it cannot add a line or a terminal control sequence. plugins/transforms fills them in.
package observe
