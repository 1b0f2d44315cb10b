internal import ApusNetworking
internal import ApusPrimitives

/// One setting of the gateway, and where its value goes. `GatewayKey+All.swift` has them all.
struct GatewayKey: Sendable {
    typealias Path<Value> = any WritableKeyPath<GatewaySettings, Value> & Sendable
    typealias Read = @Sendable (String, inout GatewaySettings) throws -> Void

    /// What a value should have been.
    struct Expected: Error {
        let text: String
    }

    let declaration: SettingDeclaration
    let read: Read

    var name: String { declaration.name }

    /// - Parameter read: gets only values of the kind and within the limit.
    init(
        _ name: String, _ kind: SettingDeclaration.Kind, default preset: String? = nil,
        limit: SettingDeclaration.Limit = .any, _ documentation: String, _ read: @escaping Read
    ) {
        let declaration = SettingDeclaration(
            name, kind, default: preset, limit: limit, documentation)
        self.declaration = declaration
        self.read = { text, settings in
            guard declaration.problem(with: text) == nil else {
                let values = limit.description ?? "true or false"
                throw Expected(text: kind == .long ? "a whole number from \(values)" : values)
            }
            try read(text, &settings)
        }
    }

    /// The default is that of `GatewaySettings`.
    init(_ name: String, _ path: Path<Bool>, _ documentation: String) {
        self.init(name, .boolean, default: "\(GatewaySettings()[keyPath: path])", documentation) {
            $1[keyPath: path] = ConfigurationText.boolean($0) == true
        }
    }

    /// The default is that of `GatewaySettings`. There is none if that is outside the range.
    init<Number: FixedWidthInteger & Sendable>(
        _ name: String, _ path: Path<Number>, in range: ClosedRange<Int>, _ documentation: String
    ) {
        let preset = Int(GatewaySettings()[keyPath: path])
        self.init(
            name, .long, default: range.contains(preset) ? "\(preset)" : nil, limit: .init(range),
            documentation
        ) { $1[keyPath: path] = Number(ConfigurationText.trim($0)) ?? 0 }
    }

    static func directories(_ text: String) throws -> [String] {
        let paths = ConfigurationText.list(text).filter { !$0.isEmpty }
        guard paths.allSatisfy({ $0.hasPrefix("/") }) else {
            throw Expected(text: "absolute paths, with commas between them")
        }
        return paths
    }

    static func shortName(_ text: String, limit: Int = 60) throws -> String {
        guard text.allSatisfy(\.isLegalInTopic), (1...limit).contains(text.count) else {
            throw Expected(text: "up to \(limit) letters, digits, dots, dashes and underscores")
        }
        return text
    }

    static func listeners(_ text: String) throws -> [GatewayListener] {
        try ConfigurationText.entries(text).map { url in
            let isEncrypted = url.lowercased().hasPrefix("https://")
            var address = url.dropFirst(isEncrypted ? 8 : 7)
            if address.last == "/" { address.removeLast() }
            guard isEncrypted || url.lowercased().hasPrefix("http://"),
                let colon = address.lastIndex(of: ":"),
                let port = UInt16(address[colon...].dropFirst()),
                !address.contains(where: "/@ ".contains)
            else {
                throw Expected(
                    text: "http://HOST:PORT or https://HOST:PORT, with commas between them")
            }
            let host = address[..<colon].filter { $0 != "[" && $0 != "]" }
            return GatewayListener(
                endpoint: Endpoint(host: host.isEmpty ? "0.0.0.0" : host, port: port),
                isEncrypted: isEncrypted)
        }
    }
}

extension Character {
    var isLegalInTopic: Bool { isASCII && (isLetter || isNumber || "._-".contains(self)) }
}
