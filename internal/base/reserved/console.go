package reserved

// ConsoleName is the name of the connections of the console's sessions.
const ConsoleName = "Trellis console"
