package import ApusConnectData

extension ConnectPlugin<any RecordTransform> {
    package static var transforms: [Self] { [] }
}

extension ConnectPlugin<RecordPredicate> {
    package static var predicates: [Self] { [] }
}
