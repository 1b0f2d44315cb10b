import ApusConnectData
import ApusConnectHarness
import ApusConnectTransforms
import ApusJSONText
import ApusPrimitives
import Testing

/// What a transform makes of a value: its payload, `dropped`, or the error. All JSON here has single quotes.
///
/// - Parameter settings: the class, and then its settings, with `|` between them.
private func outcome(_ settings: String, _ json: String) throws -> String {
    let words = settings.split(separator: "|").map(String.init)
    let reader = SettingsReader(
        ConnectSettings(lines: words.dropFirst().joined(separator: "\n")), host: ConnectHost())
    let plugin = ConnectPlugin<any RecordTransform>.transforms.first {
        $0.isNamed(words[0]) || $0.isNamed(words[0] + "$Value")
    }
    let transform = try #require(plugin).make(reader)
    reader.refuseUnread()
    if let problem = reader.problems.first { return "\(problem.name): \(problem.text)" }
    let datum = try ConnectDatum(json: json.replacing("'", with: "\""))
    var text: String
    do {
        let made = try transform.apply(ConnectRecord(topic: "t", key: datum, value: datum))
        let part =
            words[0].hasSuffix("Key") || words[0].hasPrefix("ByLogical") ? made?.key : made?.value
        text = try part?.payload.compact ?? "dropped"
    } catch {
        text = "\(error)"
    }
    text.replace("\"", with: "'")
    return text
}

private func typed(_ fields: String, _ payload: String, name: String = "R") -> String {
    "{'schema':{'type':'struct','name':'\(name)','fields':[\(fields)]},'payload':\(payload)}"
}

private func envelope(_ fields: String, _ payload: String) -> String {
    let rows = ["before", "after"].map {
        "{'field':'\($0)','type':'struct','optional':true,'fields':[\(fields)]},"
    }
    return typed(rows.joined() + "{'field':'op','type':'string'}", payload, name: "t.Envelope")
}

@Suite("Transforms keep a value or refuse it") struct TransformValueTests {
    private static let fields =
        "{'field':'id','type':'int64'},{'field':'status','type':'string','optional':true,'default':'paid'}"

    @Test(
        "null stays null unless the transform is told to replace it",
        arguments: [
            "Cast|spec=id:string", "ExtractField|field=status", "Flatten",
            "HeaderFrom|fields=id|headers=h|operation=move", "InsertField|topic.field=t",
            "MaskField|fields=id", "ReplaceField|renames=id:n", "SetSchemaMetadata|schema.name=a",
            "TimestampConverter|field=id|target.type=unix", "ValueToKey|fields=status",
            "ExtractNewRecordState|delete.tombstone.handling.mode=rewrite",
        ])
    func nulls(settings: String) throws {
        let row = "{'id':1,'status':null}"
        let json =
            settings.hasPrefix("ExtractNew")
            ? envelope(Self.fields, "{'after':\(row),'op':'c'}") : typed(Self.fields, row)
        #expect(try outcome(settings, json).contains(/^null$|'status':null/))
        #expect(try outcome(settings + "|replace.null.with.default=true", json).contains("'paid'"))
    }

    @Test("Debezium's routers keep null too") func routers() throws {
        let row = "{'id':1,'status':null}"
        let merging = "ByLogicalTableRouter|topic.regex=t|topic.replacement=all"
        #expect(try outcome(merging, typed(Self.fields, row)).contains("'status':null"))
        let outbox =
            "EventRouter|table.field.event.key=id|table.field.event.payload=status|route.by.field=to"
        let event = envelope(
            Self.fields + ",{'field':'to','type':'string'}",
            "{'after':{'id':1,'status':null,'to':'a'},'op':'c'}")
        #expect(try outcome(outbox, event) == "null")
    }

    private static let casts: [(String, String, String)] = [
        ("string", "1234567890123456789012", "'1234567890123456789012'"),
        ("string", "0.1234567890123456789", "'0.1234567890123456789'"),
        ("float64", "0.1234567890123456789", "would lose digits"),
        ("float64|allow.rounding=true", "0.1234567890123456789", ":0.12345678901234568}"),
        ("float64", "9007199254740993", "would lose digits"),
        ("float64", "'9007199254740993'", "would lose digits"),
        ("float64|allow.rounding=true", "1e400", "cannot become"),
        ("float32", "0.1", ":0.1}"), ("float32", "1234567.89", "would lose digits"),
        ("float32", "'-Infinity'", ":'-Infinity'}"), ("float32", "'NaN'", ":'NaN'}"),
        ("int64", "9007199254740993.0", ":9007199254740993}"),
        ("int64|allow.rounding=true", "9223372036854775808", "cannot become"),
        ("int8", "-128", ":-128}"), ("int8|allow.rounding=true", "128", "cannot become"),
        ("int32", "2.5", "would lose digits"), ("int32|allow.rounding=true", "-2.5", ":-2}"),
        ("boolean", "'TRUE'", ":true}"), ("boolean", "'yes'", "cannot become"),
    ]

    @Test("a cast loses no digit unasked, and never overflows", arguments: casts)
    func cast(type: String, value: String, expected: String) throws {
        let text = try outcome("Cast|spec=n:" + type, "{'n':\(value)}")
        #expect(
            text.contains(expected) && (text.hasPrefix("n: ") || text.hasPrefix("{")), "\(text)")
    }

    private static let micros =
        "{'field':'at','type':'int64','name':'io.debezium.time.MicroTimestamp'}"
    private static let fine = "format=yyyy-MM-dd HH:mm:ss.SSSSSS"
    private static let times: [(String, String, String)] = [
        ("Timestamp", typed(micros, "{'at':5000}"), "{'at':5}"),
        ("Timestamp", typed(micros, "{'at':5001}"), "at: the time would lose"),
        ("Timestamp|allow.rounding=true", typed(micros, "{'at':5001}"), "{'at':5}"),
        ("Timestamp|unix.precision=seconds", typed(micros, "{'at':5}"), "{'at':5000}"),
        ("Date", typed(micros, "{'at':-1}"), "{'at':-1}"),
        ("string|format=ss", typed(micros, "{'at':5000001}"), "{'at':'05'}"),
        ("string|format=ss.SSS", typed(micros, "{'at':5000001}"), "{'at':'05.000'}"),
        ("string|format=ss.SSSSSS", typed(micros, "{'at':5000001}"), "at: the time would lose"),
        ("Timestamp|unix.precision=microseconds", typed(micros, "{'at':5001}"), "{'at':5}"),
        ("unix|unix.precision=nanoseconds", "{'at':1234567}", "{'at':1234567}"),
        ("Timestamp|unix.precision=seconds", "{'at':9223372036854776}", "at: the time is too far"),
        ("unix|" + fine, "{'at':'1970-01-01 00:00:01.250000'}", "{'at':1250}"),
        ("unix|" + fine, "{'at':'1970-01-01 00:00:01.250010'}", "at: the time would lose"),
    ]

    @Test("a time keeps its unit and its fraction", arguments: times)
    func time(target: String, json: String, expected: String) throws {
        let text = try outcome("TimestampConverter|field=at|target.type=" + target, json)
        #expect(text.hasPrefix(expected))
    }

    private static let payloads: [(String, String)] = [
        ("{'a':null,'b':[],'c':[null],'d':0.1}", "{'a':null,'b':[],'c':[null],'d':0.1}"),
        ("{'a':1234567890123456789012}", #"'{\'a\':1234567890123456789012}'"#),
        ("[0.1234567890123456789]", "'[0.1234567890123456789]'"),
        ("[9007199254740993,0.5]", "'[9007199254740993,0.5]'"),
    ]

    @Test("an outbox's payload is expanded whole, or stays its text", arguments: payloads)
    func expansion(payload: String, expected: String) throws {
        let columns = ["id", "aggregateid", "aggregatetype", "payload"]
        let event = envelope(
            columns.map { "{'field':'\($0)','type':'string'}" }.joined(separator: ","),
            "{'op':'c','after':{'id':'1','aggregateid':'1','aggregatetype':'a','payload':'\(payload.replacing("'", with: "\\'"))'}}"
        )
        #expect(try outcome("EventRouter|table.expand.json.payload=true", event) == expected)
    }

    private static let removals: [(String, String, String)] = [
        ("", "t", "it is a truncation"), ("truncate.handling.mode=drop", "t", "dropped"),
        ("truncate.handling.mode=keep", "t", "{'before':null,'after':null,'op':'t'}"),
        ("delete.tombstone.handling.mode=drop", "t", "dropped"),
        ("drop.tombstones=false", "t", "it is a truncation"),
        ("drop.tombstones=true", "d", "it is a deletion"),
        ("drop.tombstones=true|delete.handling.mode=drop", "d", "dropped"),
    ]

    @Test("unwrapping drops a deletion or a truncation only if it is told to", arguments: removals)
    func removal(settings: String, operation: String, expected: String) throws {
        let event = envelope(Self.fields, "{'op':'\(operation)'}")
        #expect(try outcome("ExtractNewRecordState|" + settings, event).hasPrefix(expected))
    }

    private static let card = "{'field':'card','type':'string'}"
    private static let misses: [(String, String)] = [
        ("card", "{'CARD':'4'}"), ("card", "{'card ':'4'}"), ("card # hide it", "{'card':'4'}"),
        ("card // hide it", "{'card':'4'}"), ("\"card\"", "{'card':'4'}"),
        ("card\u{a0}", "{'card':'4'}"), ("card_number", "{'cardNumber':'4'}"),
        ("caf\u{e9}", "{'cafe\u{301}':'4'}"), ("card", "{'a':[{'b':{'card':'4'}}]}"),
        ("after.card", "{'card':'4'}"), ("after.card", "{'after':{'card':'4'}}"),
        ("card", "{'after.card':'4'}"), ("Card", typed(card, "{'card':'4'}")),
        ("\u{ff43}ard", "{'card':'4'}"), ("card.", "{'card':'4'}"),
        ("card", envelope(card, "{'op':'t'}")),
    ]

    @Test("a near miss of a field's name is an error in every transform", arguments: misses)
    func nearMiss(name: String, json: String) throws {
        let transforms = [
            "MaskField|fields=@", "ReplaceField|exclude=@", "ReplaceField|include=@",
            "ReplaceField|renames=@:x", "Cast|spec=@:string", "ExtractField|field=@",
            "HeaderFrom|fields=@|headers=h|operation=move", "ValueToKey|fields=@",
            "TimestampConverter|field=@|target.type=unix",
        ]
        for settings in transforms {
            let text = try outcome(settings.replacing("@", with: name), json)
            #expect(text.contains("has no field"), "\(settings)")
        }
    }

    private static let cardAndMap = typed(
        card + ",{'field':'m','type':'map','keys':{'type':'string'},'values':{'type':'string'}}",
        "{'card':'4','m':{'card':'4'}}")
    private static let others: [(String, String, String)] = [
        ("MaskField|fields=crad", "{'card':'4'}", "it has no field 'crad', but a field 'card'"),
        ("MaskField|fields=pasword", "{'password':'4'}", "it has no field"),
        ("MaskField|fields=ssn card", "{'card':'4'}", "it has no field"),
        (
            "MaskField|fields=card",
            typed(
                "{'field':'m','type':'map','keys':{'type':'string'},'values':{'type':'string'}}",
                "{'m':{'card':'4'}}"), "it has no field 'card', but a nested field"
        ),
        (
            "ExtractNewRecordState|add.fields=OP", envelope(card, "{'op':'d'}"),
            "it has no field 'OP'"
        ),
        ("MaskField|fields=card", "{'card':'4','billing':{'card':'4'}}", "it hides 'card', but"),
        ("MaskField|fields=card", "{'card':'4','billing.card':'4'}", "it hides 'card', but"),
        ("ReplaceField|exclude=card", "{'card':'4','CARD':'4'}", "it hides 'card', but"),
        (
            "MaskField|fields=card",
            typed(
                card + ",{'field':'b','type':'struct','fields':[\(card)]}",
                "{'card':'4','b':{'card':'4'}}"),
            "it hides 'card', but would pass a nested"
        ),
        ("MaskField|fields=card", cardAndMap, "it hides 'card', but would pass a nested"),
        ("MaskField|fields=card,m", cardAndMap, "{'card':'','m':{}}"),
        ("MaskField|fields=after_card", "{'before_card':'4','after_card':'4'}", "it hides"),
        ("MaskField|fields=after.card", "{'before.card':'4'}", "it hides"),
        (
            "MaskField|fields=email,user.id", "{'email':'a','emails':1,'user.id':2,'id':3}",
            "{'email':'',"
        ),
        (
            "ReplaceField|exclude=op", envelope("{'field':'op','type':'string'}", "{'op':'c'}"),
            "{'before'"
        ),
        (
            "ReplaceField|exclude=ts_ms",
            "{'op':'c','after':{},'ts_ms':1,'source':{'connector':'p','ts_ms':1}}",
            "{'op':'c','after':{},'source'"
        ),
        ("MaskField|fields=card,CARD", "{'CARD':'4'}", "{'CARD':''}"),
        ("MaskField|fields=card,old", "{'old':{'card':'4'}}", "{'old':{}}"),
        ("MaskField|fields=ssn,phone1,_id", "{'lsn':1,'phone2':2,'id':3}", "{'lsn':1,"),
        ("MaskField|fields=card|allow.similar.names=true", "{'Card':1}", "{'Card':1}"),
        ("MaskField|fields=n", "{'n':1234567890123456789012}", "{'n':0.0}"),
        ("ReplaceField|renames=userId:user_id", "{'user_id':1}", "{'user_id':1}"),
        ("ReplaceField|renames=a:b", "{'a':1,'b':2}", "the result would have two fields named b"),
        ("Flatten", "{'a.b':1,'a':{'b':2}}", "the result would have two fields named a.b"),
        ("ReplaceField|exclude=a|blacklist=b", "{}", "blacklist: it is the former name"),
        ("ReplaceField|renames=a:b,a:c", "{}", "renames: it names a field twice"),
        ("Cast|spec=a:int8,a:string", "{}", "spec: it names a field twice"),
    ]

    @Test("no field is missed, overwritten or taken for another", arguments: others)
    func names(settings: String, json: String, expected: String) throws {
        #expect(try outcome(settings, json).hasPrefix(expected))
    }
}
