package authtest

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// differences lists the fields in which two values of one type differ, each with its path.
func differences(path string, got, want reflect.Value) []string {
	if reflect.DeepEqual(got.Interface(), want.Interface()) {
		return nil
	}
	if got.Kind() == reflect.Pointer && !got.IsNil() && !want.IsNil() {
		return differences(path, got.Elem(), want.Elem())
	}
	var found []string
	if got.Kind() == reflect.Struct {
		for i := range got.NumField() {
			field := got.Type().Field(i)
			if field.IsExported() {
				found = append(found, differences(path+"."+field.Name, got.Field(i), want.Field(i))...)
			}
		}
	}
	if len(found) > 0 {
		return found
	}
	return []string{fmt.Sprintf("%s is %s, want %s", path, asJSON(got), asJSON(want))}
}

// asJSON formats a value as it is written in a file of cases.
func asJSON(v reflect.Value) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v.Interface())
	if err != nil {
		return fmt.Sprint(v)
	}
	return strings.TrimSpace(text.String())
}
