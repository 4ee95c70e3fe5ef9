package pluginsettings

import (
	"unicode/utf8"

	"github.com/trellismq/trellis/sdk/option"
)

// Check reports settings that JSON cannot carry. origin is empty for a compiled-in driver, which takes any bytes.
func Check(origin string, settings *option.Settings, report *option.Report) {
	if origin == "" || utf8.Valid(option.WriteJSON(settings.Written()).Text) {
		return
	}
	report.Errorf(settings.Pos(), "a setting is not valid UTF-8, which a plugin needs; save the configuration as UTF-8")
}
