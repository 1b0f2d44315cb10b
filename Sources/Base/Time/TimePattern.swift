/// A pattern of Java's `DateTimeFormatter`, with its common letters and English names.
package struct TimePattern: Sendable {
    package enum Dialect: Sendable {
        case formatter
        /// That of ksqlDB's `PARSE_DATE`, which follows Java's `SimpleDateFormat`. A number has any length,
        /// brackets are plain text, and more text may follow the date.
        case simpleDate
    }

    /// A run of one letter.
    struct Letters {
        let letter: Unicode.Scalar
        let width: Int

        /// Whether it is written in digits.
        var isNumber: Bool {
            switch letter {
            case "M", "L": width <= 2
            case "E", "a", "X", "x", "Z": false
            default: true
            }
        }
    }

    enum Part {
        case text([UInt8])
        case field(Letters)
        /// The brackets of an optional section. The first has the index of the second.
        case sectionStart(end: Int)
        case sectionEnd
    }

    package static let months = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September",
        "October", "November", "December",
    ]
    /// They begin with that of 1 January 1970.
    package static let weekdays = [
        "Thursday", "Friday", "Saturday", "Sunday", "Monday", "Tuesday", "Wednesday",
    ]
    private static let greatestWidths: [Unicode.Scalar: Int] = [
        "y": 9, "u": 9, "M": 4, "L": 4, "d": 2, "D": 3, "E": 4, "H": 2, "k": 2, "K": 2, "h": 2,
        "m": 2, "s": 2, "S": 9, "a": 1, "X": 5, "x": 5, "Z": 5,
    ]
    private static let mostLevels = 16

    let dialect: Dialect
    private(set) var parts: [Part] = []

    package init(_ pattern: String, _ dialect: Dialect = .formatter) throws(TimeError) {
        self.dialect = dialect
        var rest = Array(pattern.unicodeScalars)[...]
        var openSections: [Int] = []
        while let scalar = rest.popFirst() {
            if scalar == "'" {
                parts.append(.text(try Self.quotedText(from: &rest)))
            } else if scalar.isASCII, scalar.properties.isAlphabetic {
                parts.append(.field(try Self.field(scalar, from: &rest)))
            } else if scalar == "[", dialect == .formatter {
                guard openSections.count < Self.mostLevels else {
                    throw TimeError("a pattern may have \(Self.mostLevels) levels of brackets")
                }
                openSections.append(parts.count)
                parts.append(.sectionStart(end: 0))
            } else if scalar == "]", let start = openSections.popLast() {
                closeSection(at: start)
            } else {
                parts.append(.text(Array(scalar.utf8)))
            }
        }
        for start in openSections.reversed() { closeSection(at: start) }
    }

    private mutating func closeSection(at start: Int) {
        parts[start] = .sectionStart(end: parts.count)
        parts.append(.sectionEnd)
    }

    /// Reads what follows an opening quote. Two quotes stand for one, inside and outside of quotes.
    private static func quotedText(from rest: inout ArraySlice<Unicode.Scalar>) throws(TimeError)
        -> [UInt8]
    {
        var text: [UInt8] = []
        while let scalar = rest.popFirst() {
            if scalar == "'" {
                guard rest.first == "'" else { return text.isEmpty ? Array(scalar.utf8) : text }
                rest.removeFirst()
            }
            text += scalar.utf8
        }
        throw TimeError("a quote in the pattern is not closed")
    }

    private static func field(_ letter: Unicode.Scalar, from rest: inout ArraySlice<Unicode.Scalar>)
        throws(TimeError) -> Letters
    {
        let width = 1 + rest.prefix { $0 == letter }.count
        rest.removeFirst(width - 1)
        guard width <= greatestWidths[letter] ?? 0 else {
            throw TimeError(
                "\(String(repeating: String(letter), count: min(width, 20))) is not supported "
                    + "in a pattern; use yyyy MM dd HH hh mm ss SSS a EEE X Z, "
                    + "and quote other letters")
        }
        return Letters(letter: letter, width: width)
    }

    package func hasOnly(_ letters: String) -> Bool {
        for case .field(let field) in parts where !letters.unicodeScalars.contains(field.letter) {
            return false
        }
        return true
    }
}

/// How the letters `X`, `x` and `Z` spell an offset from UTC.
struct OffsetStyle {
    let prefix: String
    /// The text for UTC itself, after the prefix.
    let zero: String
    let separator: String
    /// Hours always appear. Minutes and seconds beyond the lower bound appear unless they are zero.
    let units: ClosedRange<Int>

    init(_ field: TimePattern.Letters) {
        let isLocalized = field.letter == "Z" && field.width == 4
        let width = field.letter != "Z" ? field.width : field.width < 4 ? 2 : 5
        prefix = isLocalized ? "GMT" : ""
        separator = width == 3 || width == 5 ? ":" : ""
        units = width == 1 ? 1...2 : width < 4 ? 2...2 : 2...3
        if isLocalized {
            zero = ""
        } else if field.letter == "X" || field.letter == "Z" && width == 5 {
            zero = "Z"
        } else {
            zero = width == 1 ? "+00" : "+00\(separator)00"
        }
    }
}
