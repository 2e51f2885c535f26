/** The files that Confluent's serializers import without registering them. Only names, types and numbers matter here. */

import * as wkt from "@bufbuild/protobuf/wkt";

/** Declares fields, numbered from `first`. A field without a type has that of the field before. */
function fields(list: string, first = 1): string {
  let type = "";
  return list.split(", ").map((field, at) => {
    const nameStart = field.lastIndexOf(" ") + 1;
    type = field.slice(0, nameStart) || type;
    return `${type}${field.slice(nameStart)} = ${first + at};`;
  }).join("");
}

const message = (name: string, list: string) => `message ${name} { ${fields(list)} }`;
const enumeration = (name: string, list: string) => `enum ${name} { ${fields(list.replaceAll(" ", ", "), 0)} }`;
const uses = (name: string) => `import "google/protobuf/${name}.proto";`;
const metaOption = (owner: string, name = owner.toLowerCase()) =>
  `extend google.protobuf.${owner}Options { Meta ${name}_meta = 1088; }`;

/** The package of each file follows from its folder. */
const FILES: Readonly<Record<string, string>> = {
  "confluent/meta.proto": uses("descriptor") +
    message("Meta", "string doc, map<string,string> params, repeated string tags, repeated Rule rules") +
    message("Rule", "string name, doc, expr, sql") +
    ["File", "Message", "Field", "Enum"].map((owner) => metaOption(owner)).join("") +
    metaOption("EnumValue", "enum_value"),
  "confluent/type/decimal.proto": message("Decimal", "bytes value, uint32 precision, int32 scale"),
  "confluent/type/variant.proto": message("Variant", "bytes metadata, value"),
  "confluent/types/decimal.proto": 'import public "confluent/type/decimal.proto";',
  "google/type/calendar_period.proto": enumeration(
    "CalendarPeriod",
    "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR",
  ),
  "google/type/color.proto": uses("wrappers") + message("Color", "float red, green, blue, protobuf.FloatValue alpha"),
  "google/type/date.proto": message("Date", "int32 year, month, day"),
  "google/type/datetime.proto": `${uses("duration")} message DateTime {
    ${fields("int32 year, month, day, hours, minutes, seconds, nanos")}
    oneof time_offset { ${fields("protobuf.Duration utc_offset, TimeZone time_zone", 8)} }
  } ${message("TimeZone", "string id, version")}`,
  "google/type/dayofweek.proto": enumeration(
    "DayOfWeek",
    "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY",
  ),
  "google/type/decimal.proto": message("Decimal", "string value"),
  "google/type/expr.proto": message("Expr", "string expression, title, description, location"),
  "google/type/fraction.proto": message("Fraction", "int64 numerator, denominator"),
  "google/type/interval.proto": uses("timestamp") + message("Interval", "protobuf.Timestamp start_time, end_time"),
  "google/type/latlng.proto": message("LatLng", "double latitude, longitude"),
  "google/type/localized_text.proto": message("LocalizedText", "string text, language_code"),
  "google/type/money.proto": message("Money", "string currency_code, int64 units, int32 nanos"),
  "google/type/month.proto": enumeration(
    "Month",
    "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER",
  ),
  "google/type/phone_number.proto": `message PhoneNumber {
    ${message("ShortCode", "string region_code, number")}
    oneof kind { ${fields("string e164_number, ShortCode short_code")} } ${fields("string extension", 3)}
  }`,
  "google/type/postal_address.proto": message(
    "PostalAddress",
    "int32 revision, string region_code, language_code, postal_code, sorting_code, administrative_area, locality, " +
      "sublocality, repeated string address_lines, recipients, string organization",
  ),
  "google/type/quaternion.proto": message("Quaternion", "double x, y, z, w"),
  "google/type/timeofday.proto": message("TimeOfDay", "int32 hours, minutes, seconds, nanos"),
};

/** Returns the text or the linked descriptor of a standard file, or undefined. */
export function standardImport(name: string): string | wkt.FileDescriptorProto | undefined {
  if (Object.hasOwn(FILES, name)) {
    return `syntax = "proto3"; package ${name.split("/").slice(0, -1).join(".")}; ${FILES[name]}`;
  }
  return Object.values(wkt).flatMap((one) => "kind" in one && one.kind === "file" ? one.proto : [])
    .find((proto) => proto.name === name);
}
