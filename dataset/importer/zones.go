package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// zones are letters of time zones with one meaning: an offset, or a region if programs write the
// letters all year long. DuckDB and Java have other meanings for some of them.
var zones = map[string]string{
	"UTC": "UTC", "GMT": "GMT", "UT": "+00:00",
	"WET": "Atlantic/Canary", "WEST": "+01:00", "CET": "Europe/Paris", "CEST": "+02:00", "MET": "Europe/Paris", "MEST": "+02:00", "MEZ": "Europe/Paris", "MESZ": "+02:00",
	"EET": "Europe/Athens", "EEST": "+03:00", "MSK": "+03:00", "SAST": "+02:00",
	"IDT": "+03:00",
	"ADT": "-03:00", "EST": "-05:00", "EDT": "-04:00", "CDT": "-05:00", "MST": "-07:00", "MDT": "-06:00", "PST": "America/Los_Angeles", "PDT": "-07:00", "AKST": "-09:00", "AKDT": "-08:00", "HST": "-10:00",
	"JST": "+09:00", "KST": "+09:00", "HKT": "+08:00", "AWST": "+08:00", "ACST": "+09:30", "ACDT": "+10:30", "AEST": "+10:00", "AEDT": "+11:00", "NZST": "+12:00", "NZDT": "+13:00",
}

// zonePairs decide letters with several meanings by the letters of the other half of the year.
var zonePairs = map[string]map[string]string{
	"BST": {"GMT": "+01:00"}, "CST": {"CDT": "America/Chicago"}, "IST": {"GMT": "+01:00", "IDT": "+02:00"}, "AST": {"ADT": "-04:00"},
}

// zoneLettersSQL returns the letters of a time zone after a time of day, or an empty text.
func zoneLettersSQL(text string) string {
	return "regexp_extract(" + text + `, '[0-9]:[0-9]{2}(?::[0-9]{2}(?:[.,][0-9]+)?)? ?(?:[AaPp]\.?[Mm]\.?)? ?\(?([A-Z]{2,5})\)?(?: [0-9]{4})?\s*$', 1)`
}

// replaceZones returns an expression for the texts with offsets or regions in place of the letters
// of time zones. It refuses letters with several meanings.
func (db *database) replaceZones(ctx context.Context, relation, text string) (string, error) {
	letters := zoneLettersSQL(text)
	relation = "(FROM " + relation + " WHERE contains(" + text + ", ':'))" // a cheap first test
	found, err := db.QueryTexts(ctx, "SELECT DISTINCT "+letters+" AS letters FROM "+relation+" WHERE letters NOT IN ('', 'AM', 'PM', 'UTC', 'GMT') ORDER BY letters LIMIT 100")
	if err != nil || len(found) == 0 {
		return text, err
	}
	var gmt bool
	if err := db.QueryRow(ctx, "SELECT EXISTS (FROM "+relation+" WHERE "+letters+" = 'GMT')", &gmt); err != nil {
		return "", err
	}
	known := maps.Clone(zones)
	for _, other := range slices.Concat(found, map[bool][]string{true: {"GMT"}}[gmt]) {
		for name, pairs := range zonePairs {
			if pairs[other] != "" {
				known[name] = pairs[other]
			}
		}
	}
	cases := "CASE " + letters
	for _, name := range found {
		if known[name] == "" {
			return "", errZone(name)
		}
		cases += fmt.Sprintf(" WHEN '%s' THEN '%s'", name, known[name])
	}
	return "replace(" + text + ", " + letters + ", " + cases + " ELSE " + letters + " END)", nil
}

func errZone(letters string) error {
	meaning := "is not known"
	if zonePairs[letters] != nil {
		meaning = "has several meanings"
	}
	return errors.New(strings.NewReplacer("ZONE", letters, "MEANING", meaning).Replace(
		`time: the time zone "ZONE" MEANING: want its offset from UTC in its place, with an expression for the column of times, such as replace(ordered_at, 'ZONE', '+01:00')`))
}
