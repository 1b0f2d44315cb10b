/// A user's name in a message of SCRAM or OAUTHBEARER: `=2C` is a comma, `=3D` an equals sign.
enum SASLName {
    static func escaped(_ name: String) -> String {
        name.unicodeScalars.map { $0 == "=" ? "=3D" : $0 == "," ? "=2C" : "\($0)" }.joined()
    }

    static func unescaped(_ name: Substring) -> String? {
        var result = ""
        var rest = name.unicodeScalars
        while let scalar = rest.popFirst() {
            if scalar != "=" {
                result.unicodeScalars.append(scalar)
            } else if rest.starts(with: "2C".unicodeScalars)
                || rest.starts(with: "3D".unicodeScalars)
            {
                result.append(rest.first == "2" ? "," : "=")
                rest.removeFirst(2)
            } else {
                return nil
            }
        }
        return result
    }
}
