/// A number that may have a unit of size: 50, 10MB, 1.5MiB.
enum Quantity {
    private static let units: [String: Double] = [
        "": 1, "k": 1e3, "K": 1e3, "kB": 1e3, "KB": 1e3, "M": 1e6, "MB": 1e6, "G": 1e9, "GB": 1e9,
        "TB": 1e12, "KiB": 0x1p10, "MiB": 0x1p20, "GiB": 0x1p30, "TiB": 0x1p40,
    ]

    /// nil unless it is a number above 0. One with a unit is rounded to a whole number.
    static func value(_ text: String) -> Double? {
        let digits = text.prefix { !$0.isLetter }
        guard let number = Double(digits), number > 0,
            let unit = units[String(text[digits.endIndex...])]
        else { return nil }
        return unit == 1 ? number : (number * unit).rounded()
    }
}
