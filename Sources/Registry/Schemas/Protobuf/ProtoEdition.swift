/// The dialect of a `.proto` file. The raw values are those of `google.protobuf.Edition`.
enum ProtoEdition: Int32, Sendable {
    case proto2 = 998
    case proto3, edition2023, edition2024

    static let supported: [ProtoEdition] = [.edition2023, .edition2024]
    static let refusal = "the edition must be \"2023\" or \"2024\""

    /// Whether features take the place of labels, groups and `packed`.
    var hasFeatures: Bool { self != .proto2 && self != .proto3 }

    /// As the file's first statement has it.
    var name: String {
        switch self {
        case .proto2: "proto2"
        case .proto3: "proto3"
        case .edition2023: "2023"
        case .edition2024: "2024"
        }
    }
}

/// The keyword before a message or an enum, from edition 2024 on. It is kept, and not enforced.
enum ProtoVisibility: Int32, Sendable, CaseIterable {
    case local = 1
    case export

    var keyword: String { self == .local ? "local" : "export" }
}

/// The features of one declaration that affect data. Linking needs them before options can be
/// interpreted.
struct ProtoFeatures: Sendable {
    /// The raw values are the field numbers in `google.protobuf.FeatureSet`.
    enum Feature: Int32, CaseIterable {
        case presence = 1
        case enumType, repeatedEncoding
        case messageEncoding = 5

        /// The values are numbered from 1, and the first is the default of every edition.
        var spelling: (name: String, values: [String]) {
            switch self {
            case .presence: ("field_presence", ["EXPLICIT", "IMPLICIT", "LEGACY_REQUIRED"])
            case .enumType: ("enum_type", ["OPEN", "CLOSED"])
            case .repeatedEncoding: ("repeated_field_encoding", ["PACKED", "EXPANDED"])
            case .messageEncoding: ("message_encoding", ["LENGTH_PREFIXED", "DELIMITED"])
            }
        }
    }

    var values: [Feature: Int32] = [:]

    var isImplicit: Bool { values[.presence] == 2 }
    var isRequired: Bool { values[.presence] == 3 }
    var isClosed: Bool { values[.enumType] == 2 }
    var isExpanded: Bool { values[.repeatedEncoding] == 2 }
    var isDelimited: Bool { values[.messageEncoding] == 2 }

    func overridden(by inner: ProtoFeatures) -> ProtoFeatures {
        ProtoFeatures(values: values.merging(inner.values) { $1 })
    }
}

extension ProtoFeatures {
    /// Reads both `features.a = B` and `features = { a: B }`.
    init(_ options: ProtoOptions) {
        for option in options.written where option.isFeatures {
            var members = [ProtoOption(path: Array(option.path.dropFirst()), value: option.value)]
            if option.path.count == 1, case .message(let inner) = option.value { members = inner }
            for feature in Feature.allCases {
                let (name, words) = feature.spelling
                guard let word = members.last(where: { $0.path == [name] })?.value.word else {
                    continue
                }
                values[feature] =
                    words.firstIndex(of: word).map { Int32($0 + 1) }
                    ?? ProtobufScalar.integer(word).flatMap { Int32(exactly: $0) }
            }
        }
    }
}

extension ProtoOption {
    var isFeatures: Bool { path.first == "features" }
}

extension ProtoField {
    /// The field with the label, the kind and the packing that its file's edition gives it.
    ///
    /// - Parameter isOfMap: whether it is a map, or a map's value. Those are never delimited.
    func resolved(in file: ProtoFile, isOfMap: Bool = false) -> ProtoField {
        var field = self
        guard file.edition.hasFeatures else {
            field.isPacked = isPacked ?? file.isProto3
            return field
        }
        let all = file.features.overridden(by: features)
        field.isPacked = !all.isExpanded
        if kind == .message, all.isDelimited, !isOfMap { field.kind = .group }
        if label == nil, oneof == nil, !all.isImplicit {
            field.label = all.isRequired ? .required : .optional
        }
        return field
    }

    /// Why a file with features cannot have this field.
    func editionFlaw(in file: ProtoFile) -> String? {
        if kind == .group {
            return "an edition has no groups; use features.message_encoding = DELIMITED"
        }
        if let label, label != .repeated {
            return "an edition has no label '\(label.rawValue)'; use features.field_presence"
        }
        if isPacked != nil {
            return "an edition has no option packed; use features.repeated_field_encoding"
        }
        guard label == nil, oneof == nil, extendee == nil else {
            if features.values[.presence] == nil { return nil }
            return "a repeated field, a field in a oneof or an extension cannot set its presence"
        }
        if defaultValue != nil, file.features.overridden(by: features).isImplicit {
            return "a field with implicit presence has no default"
        }
        return nil
    }
}
