use super::*;
use proptest::prelude::*;
use proto::{model, testing};

const EXAMPLES: &[&str] = &[
    "shop.test:8000",
    "shop.test/api:9000,exact-path,strip-path,protocol=h2c,tls=internal",
    "*.shop.test:80,tls-secret=chain,tls-key-secret=key",
    "old.test,path=/a:1,redirect=https://shop.test,redirect-status=301",
    "shop.test:80,basic-auth-secret=users,allow=10.0.0.0/8,allow=192.0.2.7",
    "shop.test:80,request-header=cookie:,\"response-header=vary:a, b\"",
    "shop.test:80,sticky-cookie=task,max-body=10m,timeout=30s,rate-limit=5,max-requests=9,access-log=off",
    "shop.test:443,compress,protocol=https,tls=dns,forward-auth=sso/auth:4180/check,forward-auth-header=x-user",
];

#[test]
fn every_option_is_printed_as_it_was_typed() {
    for text in EXAMPLES {
        let route = parse(text).unwrap();
        assert_eq!(print(&route), *text);
        model::Route::try_from(route).unwrap();
    }
}

#[test]
fn an_invalid_route_names_the_key_and_the_remedy() {
    for (text, expected) in [
        (":80", "a host is required"),
        ("a.test:80,prot=h2c", "unknown key `prot`"),
        ("a.test:80,port=81", "port: specified twice"),
        ("a.test,port=http", "port: expected a number"),
        ("a.test:80,tls=on", "expected one of auto, dns, internal, off"),
        ("a.test:80,strip-path=maybe", "strip-path: expected true or false"),
        ("a.test:80,redirect-status=301", "add redirect=URL"),
        ("a.test:80,request-header=A:1,request-header=a:2", "`a` is specified twice"),
        ("a.test:80,timeout=5", "timeout: invalid duration `5`"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn an_empty_value_does_not_turn_a_restriction_off() {
    for key in ["allow", "basic-auth", "basic-auth-secret", "tls-secret"] {
        let error = parse(&format!("a.test:80,{key}=")).unwrap_err().to_string();
        assert_eq!(error, format!("{key}: the value is empty: set one, or remove the key"));
    }
}

#[test]
fn a_header_without_a_name_is_not_quoted() {
    let error = parse("a.test:80,request-header=Bearer hunter2").unwrap_err().to_string();
    assert!(error.contains("NAME:VALUE") && !error.contains("hunter2"), "{error}");
}

#[test]
fn the_certificate_of_the_registry_has_a_mode_or_secrets() {
    assert_eq!(parse_tls("auto"), Ok(None));
    for text in ["internal", "secret=chain", "secret=chain,key-secret=key"] {
        assert_eq!(print_tls(&parse_tls(text).unwrap().unwrap()), text);
    }
    for text in ["", "secret", "key-secret=key", "secret=a,secret=b"] {
        assert!(parse_tls(text).is_err(), "{text}");
    }
}

proptest! {
    #![proptest_config(testing::seeded())]

    #[test]
    fn a_printed_route_is_parsed_as_the_same(route in testing::route()) {
        let text = print(&Route::from(&route));
        prop_assert_eq!(model::Route::try_from(parse(&text).unwrap()), Ok(route), "{}", text);
    }

    #[test]
    fn damaged_text_is_rejected_or_survives_printing(text in testing::near(EXAMPLES)) {
        if let Ok(Ok(route)) = parse(&text).map(model::Route::try_from) {
            let printed = print(&Route::from(&route));
            prop_assert_eq!(model::Route::try_from(parse(&printed).unwrap()), Ok(route), "{}", printed);
        }
    }
}
