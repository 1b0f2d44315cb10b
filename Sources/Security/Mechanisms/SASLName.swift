/// A user's name in a message of SCRAM or OAUTHBEARER: `=2C` is a comma, `=3D` an equals sign.
enum SASLName {
    static func escaped(_ name: String) -> String {
        name.unicodeScalars.map { $0 == "=" ? "=3D" : $0 == "," ? "=2C" : "\($0)" }.joined()
    }

    static func unescaped(_ name: Substring) -> String? {
        var result = ""
        var rest = name
        while let character = rest.popFirst() {
            if character != "=" {
                result.append(character)
            } else if rest.hasPrefix("2C") || rest.hasPrefix("3D") {
                result.append(rest.hasPrefix("2C") ? "," : "=")
                rest.removeFirst(2)
            } else {
                return nil
            }
        }
        return result
    }
}
