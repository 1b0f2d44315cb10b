internal import ApusPrimitives

/// A name in a statement. It matches exactly, or, unless it is quoted, without regard to the case of ASCII letters.
struct Name: Sendable, Hashable {
    let text: ExactString
    var isQuoted = false

    init(_ text: String, isQuoted: Bool = false) {
        (self.text, self.isQuoted) = (text.exact, isQuoted)
    }

    /// What it is called once it is declared.
    var declared: String { isQuoted ? text.text : text.text.uppercased() }

    /// The index of the declared name that is meant.
    func index(amongDeclared names: [String]) -> Int? {
        names.firstIndex { [wanted = declared.exact] in $0.exact == wanted } ?? index(in: names)
    }

    /// Whether it means the present, if no column has this name.
    var mayMeanPresent: Bool {
        !isQuoted && ["CURRENT_DATE", "CURRENT_TIME", "CURRENT_TIMESTAMP"].contains(declared)
    }

    static func folded(_ byte: UInt8) -> UInt8 { byte.lowercasedASCII }

    func resembles(_ other: String) -> Bool {
        text == other.exact
            || !isQuoted && text.text.utf8.count == other.utf8.count
                && text.text.utf8.elementsEqual(other.utf8) { Self.folded($0) == Self.folded($1) }
    }

    /// The index of the name that is meant: the exact one, or else the only one that resembles it.
    func index<Names: Collection<String>>(in names: Names) -> Names.Index? {
        if let exact = names.firstIndex(where: { $0.exact == text }) { return exact }
        let similar = names.indices.filter { resembles(names[$0]) }
        return similar.count == 1 ? similar[0] : nil
    }

    /// For a column that does not exist: what may have been meant, after a semicolon, or empty.
    func hint(amongColumns names: [String]) -> String {
        let mayBeString = isQuoted && !names.contains(where: Name(text.text).resembles)
        return (mayBeString ? "; a string is written in single quotes" : "")
            + text.text.hint(among: names)
    }
}

extension String {
    var inBackticks: String { enclosed(in: "`") }

    /// With the quote at both ends, and doubled within.
    func enclosed(in quote: Unicode.Scalar) -> String {
        let inner = unicodeScalars.flatMap { $0 == quote ? [$0, $0] : [$0] }
        return String(String.UnicodeScalarView([quote] + inner + [quote]))
    }

    /// Such as "; did you mean customer?", or empty. Case does not count as a difference.
    func hint(among names: [String]) -> String {
        let folded = names.map { $0.lowercased() }
        // Any two short names are near each other.
        guard let near = NearestName.find(lowercased(), among: folded),
            utf8.count > 3 || near.utf8.sorted() == lowercased().utf8.sorted(),
            let index = folded.firstIndex(of: near)
        else { return "" }
        return "; did you mean \(names[index])?"
    }
}
