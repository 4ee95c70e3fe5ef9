package nested

// "spec 97 #2 a" in a comment is no test.
var names = []string{
	"spec 97 #1 a", `spec 97 #3 a`, "spec 97 #4 a", "spec 97 #5 a", "spec 97 #6 a", "spec 97 #9 a", "spec 97 #10 a",
	"spec 97 #99 a", "spec 98 scenario 1 a", "spec 98 #1 a", "about spec 97 #2 a",
}
