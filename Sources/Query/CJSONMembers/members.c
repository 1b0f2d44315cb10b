// Walks an object's grammar. Most of its bytes are in strings, and their ends come from masks of 64 bytes.
//
// Invariant: the text's last byte is '}', and the walk never passes it. That brace ends each loop over spaces, digits
// or letters, so only a string and a closing brace need a check of the bounds. A function that returns a pointer
// returns NULL if it declines.

#include "cjsonmembers.h"
#include "masks.h"

enum { MOST_LEVELS = 32, LARGEST_NESTED = 64 << 10 };

typedef struct {
    const uint8_t *first, *last;
    // The masks have been made for the 64 bytes from `window` on.
    const uint8_t *window;
    uint64_t stops;
    // Zero if all windows so far were ASCII.
    uint64_t high;
    size_t escapes;
} walk;

INLINE void load_window(walk *w, const uint8_t *p, bool is_portable) {
    const size_t left = (size_t)(w->last - p) + 1;
    const uint8_t *source = p;
    uint8_t padded[64];
    if (left < 64 && w->last - w->first >= 63) {
        source = w->last - 63;
    } else if (left < 64) {
        memset(padded, 0, 64);
        source = memcpy(padded, p, left);
    }
    masks found = is_portable ? portable_masks(source) : vector_masks(source);
    w->window = source == padded ? p : source;
    w->stops = found.stops;
    w->high |= found.high;
}

// Returns the closing quote of the string whose content begins at `p`.
INLINE const uint8_t *string_end(walk *w, const uint8_t *p, bool is_portable) {
    for (;;) {
        if (p - w->window >= 64) load_window(w, p, is_portable);
        uint64_t ahead = w->stops >> (p - w->window);
        if (ahead == 0) {
            if (w->last - w->window < 64) return NULL;
            p = w->window + 64;
            continue;
        }
        p += __builtin_ctzll(ahead);
        if (*p == '"') return p;
        if (w->last - p < 2) return NULL;
        w->escapes++;
        p += 2;
    }
}

INLINE bool is_space(uint8_t byte) {
    return byte <= ' ' && (byte == ' ' || byte == '\n' || byte == '\r' || byte == '\t');
}

INLINE bool is_digit(uint8_t byte) { return (uint8_t)(byte - '0') < 10; }

INLINE const uint8_t *after_space(const uint8_t *p) {
    while (is_space(*p)) p++;
    return p;
}

INLINE const uint8_t *after_word(const uint8_t *p, const char *word, int count) {
    for (int i = 0; i < count; i++) {
        if (p[i] != (uint8_t)word[i]) return NULL;
    }
    return p + count;
}

// The double that is nearest to `digits / divisor`.
static double quotient(uint64_t digits, uint64_t divisor) {
    if ((digits | divisor) >> 53 == 0 || digits == 0) return (double)digits / (double)divisor;
    // With both moved to the top bit, the quotient has 63 or 64 bits. Its lowest one then stands for the remainder.
    int up = __builtin_clzll(digits), down = __builtin_clzll(divisor);
    unsigned __int128 dividend = (unsigned __int128)(digits << up) << 63;
    uint64_t bits = (uint64_t)(dividend / (divisor << down));
    bits |= (unsigned __int128)bits * (divisor << down) != dividend;
    uint64_t exponent = (uint64_t)(1023 + down - up - 63) << 52;
    double scale;
    memcpy(&scale, &exponent, 8);
    return (double)bits * scale;
}

// Passes a number. It sets the cell, if there is one, unless the number has an exponent or too many digits.
INLINE const uint8_t *after_number(const uint8_t *p, apus_cell *cell) {
    const bool is_negative = *p == '-';
    const uint8_t *start = p += is_negative;
    uint64_t digits = 0, divisor = 1;
    for (; is_digit(*p); p++) digits = digits * 10 + (*p - '0');
    if (p == start || (*start == '0' && p - start > 1)) return NULL;
    const bool has_point = *p == '.';
    if (has_point) {
        if (!is_digit(*++p)) return NULL;
        for (; is_digit(*p); p++, divisor *= 10) digits = digits * 10 + (*p - '0');
    }
    if ((*p | 0x20) == 'e') {
        p += p[1] == '+' || p[1] == '-' ? 2 : 1;
        if (!is_digit(*p)) return NULL;
        while (is_digit(*p)) p++;
    } else if (cell && has_point && p - start <= 20) {
        double number = is_negative ? -quotient(digits, divisor) : quotient(digits, divisor);
        *cell = (apus_cell){.kind = apus_cell_double};
        memcpy(&cell->bits, &number, 8);
    } else if (cell && !has_point && p - start <= 19 && digits >> 63 == 0) {
        *cell = (apus_cell){.bits = is_negative ? -digits : digits, .kind = apus_cell_integer};
    }
    return p;
}

// Passes a value that is not an array or an object.
INLINE const uint8_t *after_scalar(walk *w, const uint8_t *p, bool is_portable) {
    if (*p == '"') return (p = string_end(w, p + 1, is_portable)) ? p + 1 : NULL;
    if (*p <= '9') return after_number(p, NULL);
    if (*p == 'f') return after_word(p, "false", 5);
    return *p == 't' ? after_word(p, "true", 4) : after_word(p, "null", 4);
}

// Returns the start of the value that follows the closing quote of a name.
INLINE const uint8_t *after_colon(const uint8_t *quote) {
    const uint8_t *p = after_space(quote + 1);
    return *p == ':' ? after_space(p + 1) : NULL;
}

// Passes an array or an object.
INLINE const uint8_t *after_nested(walk *w, const uint8_t *p, bool is_portable) {
    // It has a bit for each open level, set for an object. The innermost is the lowest, and a 1 lies above all.
    uint64_t levels = 1;
    for (;;) {
        bool needs_comma = true;
        if ((*p | 0x20) == '{') {
            levels = levels << 1 | (*p == '{');
            if (levels >> MOST_LEVELS) return NULL;
            p++;
            needs_comma = false;
        } else if (!(p = after_scalar(w, p, is_portable))) {
            return NULL;
        }
        while (*(p = after_space(p)) == (levels & 1 ? '}' : ']')) {
            if (p++ == w->last) return NULL;
            if ((levels >>= 1) == 1) return p;
            needs_comma = true;
        }
        if (needs_comma) {
            if (*p != ',') return NULL;
            p = after_space(p + 1);
        }
        if (levels & 1) {
            if (*p != '"' || !(p = string_end(w, p + 1, is_portable)) || !(p = after_colon(p))) return NULL;
        }
    }
}

INLINE const uint8_t *after_value(walk *w, const uint8_t *p, bool is_portable) {
    return (*p | 0x20) == '{' ? after_nested(w, p, is_portable) : after_scalar(w, p, is_portable);
}

static bool is_utf8(const uint8_t *p, const uint8_t *end) {
    while (p < end) {
        const uint8_t lead = *p++;
        if (lead < 0x80) continue;
        const int more = lead < 0xe0 ? 1 : lead < 0xf0 ? 2 : 3;
        if (lead < 0xc2 || lead > 0xf4 || end - p < more) return false;
        // The second byte rules out long forms, surrogates, and what lies beyond Unicode.
        if (*p < (lead == 0xe0 ? 0xa0 : lead == 0xf0 ? 0x90 : 0x80)) return false;
        if (*p > (lead == 0xed ? 0x9f : lead == 0xf4 ? 0x8f : 0xbf)) return false;
        for (int i = 0; i < more; i++) {
            if ((*p++ & 0xc0) != 0x80) return false;
        }
    }
    return true;
}

static bool is_ascii(const uint8_t *p, size_t count) {
    uint8_t all = 0;
    for (size_t i = 0; i < count; i++) all |= p[i];
    return all < 0x80;
}

INLINE uint8_t folded(uint8_t byte) { return (uint8_t)(byte - 'A') < 26 ? byte | 0x20 : byte; }

INLINE bool matches(const uint8_t *name, const uint8_t *wanted, size_t count, bool ignores_case) {
    for (size_t i = 0; i < count; i++) {
        if (name[i] != wanted[i] && !(ignores_case && folded(name[i]) == folded(wanted[i]))) return false;
    }
    return true;
}

// Passes a value, and sets its cell.
INLINE const uint8_t *after_wanted(walk *w, const uint8_t *p, apus_cell *cell, bool stays_raw, bool is_portable) {
    if (cell->kind != apus_cell_missing) return NULL;
    const size_t escapes = w->escapes;
    const uint8_t first = *p;
    const bool is_number = first <= '9' && first != '"';
    const uint8_t *end = is_number ? after_number(p, stays_raw ? NULL : cell) : after_value(w, p, is_portable);
    if (!end || cell->kind != apus_cell_missing) return end;
    const uint32_t count = (uint32_t)(end - p);
    const bool is_plain = !is_number && !stays_raw && w->escapes == escapes && (!w->high || is_utf8(p, end));
    if (first == 'n') {
        *cell = (apus_cell){.kind = apus_cell_null};
    } else if (is_plain && first == '"') {
        *cell = (apus_cell){.bits = (uintptr_t)p + 1, .count = count - 2, .kind = apus_cell_text};
    } else if (is_plain && (first == 't' || first == 'f')) {
        *cell = (apus_cell){.bits = first == 't', .kind = apus_cell_boolean};
    } else {
        const bool is_nested = is_plain && count <= LARGEST_NESTED;
        *cell = (apus_cell){.bits = (uintptr_t)p, .count = count, .kind = is_nested ? apus_cell_nested : apus_cell_raw};
    }
    return end;
}

// Compares at least four bytes, and reads no others.
INLINE bool are_equal(const uint8_t *left, const uint8_t *right, size_t count) {
    if (count < 8) return !memcmp(left, right, 4) && !memcmp(left + count - 4, right + count - 4, 4);
    for (size_t i = 0; i + 8 < count; i += 8) {
        if (memcmp(left + i, right + i, 8)) return false;
    }
    return !memcmp(left + count - 8, right + count - 8, 8);
}

// Reads the gap that begins at `p` with a brace or a comma. Its count is 0 if it declines.
INLINE apus_json_gap read_gap(walk *w, const uint8_t *p, const apus_json_wanted *wanted, bool is_portable) {
    const apus_json_gap declined = {0};
    const size_t escapes = w->escapes;
    const uint8_t *name = after_space(p + 1), *end, *value;
    if (*name++ != '"' || !(end = string_end(w, name, is_portable)) || w->escapes != escapes) return declined;
    const size_t length = (size_t)(end - name);
    if (!(value = after_colon(end)) || (wanted->needs_ascii_names && !is_ascii(name, length))) return declined;
    apus_json_gap gap = {p, (uint32_t)(value - p), -1};
    if (!(wanted->lengths >> length % 64 & 1)) return gap;
    for (size_t i = 0; i < wanted->count; i++) {
        const apus_json_name *n = wanted->names + i;
        if (n->count != length || !matches(name, wanted->bytes + n->start, length, n->ignores_case)) continue;
        if (gap.name >= 0) return declined;
        gap.name = (int32_t)i;
    }
    return gap;
}

INLINE bool members(const uint8_t *p, size_t count, apus_json_wanted *wanted, apus_cell *cells, size_t stride,
                    bool is_portable) {
    for (size_t i = 0; i < wanted->count; i++) cells[i * stride] = (apus_cell){.kind = apus_cell_missing};
    while (count > 0 && is_space(p[count - 1])) count--;
    if (count == 0 || count > UINT32_MAX || p[count - 1] != '}' || *after_space(p) != '{') return false;
    walk w = {.first = p, .last = p + count - 1};
    load_window(&w, p, is_portable);
    p = after_space(p);
    if (after_space(p + 1) == w.last) return true;
    const apus_json_gap *last_gap = wanted->gaps + sizeof wanted->gaps / sizeof *wanted->gaps - 1;
    for (apus_json_gap *gap = wanted->gaps;; gap += gap != last_gap) {
        if (gap->count == 0 || gap->count > w.last - p || !are_equal(p, gap->start, gap->count)) {
            if ((*gap = read_gap(&w, p, wanted, is_portable)).count == 0) return false;
        }
        p = after_space(p + gap->count);
        if (gap->name < 0) {
            p = after_value(&w, p, is_portable);
        } else {
            p = after_wanted(&w, p, cells + gap->name * stride, wanted->names[gap->name].stays_raw, is_portable);
        }
        if (!p) return false;
        if (*p != ',' && *(p = after_space(p)) != ',') return p == w.last;
    }
}

bool apus_json_members(const uint8_t *text, size_t count, apus_json_wanted *wanted, apus_cell *cells,
                       size_t stride) {
    if (wanted->is_portable) return members(text, count, wanted, cells, stride, true);
    return members(text, count, wanted, cells, stride, false);
}
