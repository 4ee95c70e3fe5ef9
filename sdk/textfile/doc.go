// Package textfile reads the files that people edit, such as configuration, certificates, credentials and manifests.
//
// It accepts the encodings that editors and shells write: UTF-8 with or without a byte-order mark, and UTF-16 with
// one. It refuses a file above a size limit before reading it. Drivers should use it for the files that their settings
// name.
package textfile
