// Finds the named members of a JSON object, for the columns of a query.
//
// It accepts only strict JSON whose meaning is beyond doubt. Whatever it declines goes to the query's row evaluator,
// which decides whether the record is invalid.
#ifndef APUS_CJSONMEMBERS_H
#define APUS_CJSONMEMBERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef enum __attribute__((enum_extensibility(closed))) apus_cell_kind : uint8_t {
    // The object does not have the member.
    apus_cell_missing,
    apus_cell_null,
    // `bits` is the value.
    apus_cell_boolean,
    apus_cell_integer,
    apus_cell_double,
    // `bits` and `count` are the address and the length of UTF-8, without quotes.
    apus_cell_text,
    // They are those of an array or an object, which is UTF-8 without escapes and has at most 64 KiB.
    apus_cell_nested,
    // They are those of any other JSON value. Its grammar is right, but its escapes and its UTF-8 are unchecked.
    apus_cell_raw,
    // The scanner gives none of the kinds below. `ColumnCell` explains them.
    apus_cell_decimal,
    apus_cell_date,
    apus_cell_timestamp,
    apus_cell_built,
    apus_cell_undecided,
} apus_cell_kind;

typedef struct {
    uint64_t bits;
    uint32_t count;
    apus_cell_kind kind;
} apus_cell;

typedef struct {
    // Where its bytes are among those of all names.
    uint32_t start, count;
    // Whether ASCII letters match in either case.
    bool ignores_case;
    // Whether each value but null is wanted as `apus_cell_raw`.
    bool stays_raw;
} apus_json_name;

// The text between a value and the next one in an earlier object, such as `,"price":`.
typedef struct {
    const uint8_t *start;
    uint32_t count;
    // The index of the name that it has; -1 if that is not wanted.
    int32_t name;
} apus_json_gap;

typedef struct {
    const uint8_t *bytes;
    const apus_json_name *names;
    size_t count;
    // Bit `n % 64` is set if a name has `n` bytes.
    uint64_t lengths;
    // Whether it declines an object with a member whose name is not ASCII.
    bool needs_ascii_names;
    // Whether it uses no vector instructions, for comparing the two forms.
    bool is_portable;
    // Most objects have the members of the one before, so the scanner remembers its first gaps. They start as zeros.
    // The texts of earlier calls must stay valid as long as this struct is used.
    apus_json_gap gaps[64];
} apus_json_wanted;

// Sets `cells[i * stride]` for each name. Returns false, and leaves the cells meaningless, if
// - the text is not one strict JSON object, or has more than 32 levels,
// - a member's name has an escape, or
// - two members match one name, or one member matches two names.
bool apus_json_members(const uint8_t *text, size_t count, apus_json_wanted *wanted, apus_cell *cells,
                       size_t stride);

#endif
