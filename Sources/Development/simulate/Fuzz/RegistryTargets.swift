internal import ApusGateway
internal import ApusPrimitives

/// The target that reads the topic `_schemas`, which other registries have written too.
enum RegistryTargets {
    static let all = [
        FuzzTarget(
            name: "registry/records",
            about: "replay records of _schemas: a line each for key and value",
            examples: { examples },
            run: { bytes throws(FuzzTarget.Broken) in
                let lines = bytes.array.split(separator: 0x0a, omittingEmptySubsequences: false)
                    .map { Bytes(Array($0)) }
                let records = stride(from: 1, to: lines.count, by: 2).map {
                    (key: lines[$0 - 1], value: lines[$0].isEmpty ? nil : lines[$0])
                }
                let (skipped, broken) = ReplayCheck.run(records)
                if let broken { throw FuzzTarget.Broken(description: broken) }
                if skipped > 0, examples.contains(bytes) {
                    throw FuzzTarget.Broken(description: "an example without damage is refused")
                }
            })
    ]

    private static let examples = [
        #"""
        {"keytype":"SCHEMA","subject":"a","version":1,"magic":1}
        {"subject":"a","version":1,"id":1,"schema":"{\"type\":\"int\"}","deleted":false,"ts":7}
        {"subject":"b","version":1,"magic":1,"keytype":"SCHEMA"}
        {"subject":"b","version":1,"id":1,"schema":"{ \"type\": \"int\" }","deleted":false}
        {"keytype":"DELETE_SUBJECT","subject":"a","magic":0}
        {"subject":"a","version":1}
        {"keytype":"CLEAR_SUBJECT","subject":"a","magic":0}
        {"subject":"a"}
        {"keytype":"NOOP","magic":0}
        {"highestIds":{".":4,".c":9}}
        {"keytype":"SCHEMA","subject":"b","version":1,"magic":1}

        """#,
        #"""
        {"keytype":"CONTEXT","tenant":"default","context":".c","magic":0}
        {"tenant":"default","context":".c"}
        {"keytype":"SCHEMA","subject":":.c:p","version":2,"magic":1,"seq":1,"node":0}
        {"id":3,"schemaType":"PROTOBUF","references":[{"name":"q","subject":":.:q","version":1}],"schema":"message M {}"}
        {"keytype":"SCHEMA","subject":"m","version":1,"magic":1}
        {"id":2,"md5":"000102030405060708090a0b0c0d0e0f","metadata":{"tags":{"f":["PII"]},"properties":{"k":"v"}},"ruleSet":{"domainRules":[{"name":"r","params":{"a":"b"}}]},"schema":"\"int\""}
        {"keytype":"CONFIG","subject":null,"magic":0}
        {"compatibilityLevel":"FULL","alias":"m"}
        {"keytype":"MODE","subject":"m","magic":0}
        {"mode":"IMPORT"}
        """#,
    ].map { Bytes($0) }
}
