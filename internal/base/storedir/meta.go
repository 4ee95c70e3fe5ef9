package storedir

// Meta is the folder, in the store directory, of the file store that holds the cluster's metadata.
const Meta = "cluster-meta"

// MetaSettings returns the settings of that store.
func MetaSettings(dir string) map[string]string {
	return map[string]string{"dir": dir, "journal_size": "4MB", "segment_size": "1MB", "reserve": "2MB"}
}
