//! A minimal client for WebDriver, the protocol that controls a browser.

use crate::sandbox::{free_port, has_tool, wait_until};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A headless Chromium with one page.
pub struct Browser {
    driver: Child,
    port: u16,
    /// The path of the session. Empty until the browser has started.
    session: String,
}

impl Browser {
    /// Starts a browser. Returns `None` if chromedriver is missing: see [`has_tool`].
    pub fn start() -> Option<Browser> {
        if !has_tool("chromedriver", "chromium-driver") {
            return None;
        }
        let port = free_port();
        let mut driver = Command::new("chromedriver");
        driver.arg(format!("--port={port}")).stdin(Stdio::null()).stdout(Stdio::null());
        let driver = driver.stderr(Stdio::null()).spawn().unwrap();
        let mut browser = Browser { driver, port, session: String::new() };
        wait_until("chromedriver listens", || TcpStream::connect(("127.0.0.1", port)).ok());
        // Containers have no sandbox for Chromium, and little shared memory.
        let options = ["--headless=new", "--no-sandbox", "--disable-dev-shm-usage"];
        let capabilities = json!({ "alwaysMatch": {
            "goog:chromeOptions": { "args": options },
            "goog:loggingPrefs": { "browser": "ALL" },
        } });
        let started = browser.post("/session", &json!({ "capabilities": capabilities }));
        let id = started["sessionId"].as_str().expect("the session has an id");
        browser.session = format!("/session/{id}");
        Some(browser)
    }

    /// Sends a command with its parameters. Returns its result.
    fn post(&self, path: &str, parameters: &Value) -> Value {
        let (port, body) = (self.port, parameters.to_string());
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: localhost:{port}\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n",
            body.len()
        );
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.write_all((head + &body).as_bytes()).unwrap();
        let mut stream = BufReader::new(stream);
        let mut length = 0;
        loop {
            let mut line = String::new();
            assert!(stream.read_line(&mut line).unwrap() > 0, "chromedriver broke off its reply");
            let line = line.trim_end().to_ascii_lowercase();
            if line.is_empty() {
                break;
            }
            if let Some(text) = line.strip_prefix("content-length:") {
                length = text.trim().parse().unwrap();
            }
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).unwrap();
        let mut reply: Value = serde_json::from_slice(&body).unwrap();
        assert!(reply["value"]["error"].is_null(), "{path}: {reply}");
        reply["value"].take()
    }

    fn command(&self, name: &str, parameters: &Value) -> Value {
        self.post(&format!("{}/{name}", self.session), parameters)
    }

    /// Calls a method of the protocol of Chromium's developer tools.
    fn inspect(&self, method: &str, parameters: &Value) -> Value {
        self.command("goog/cdp/execute", &json!({ "cmd": method, "params": parameters }))
    }

    pub fn open(&self, url: &str) {
        self.command("url", &json!({ "url": url }));
    }

    /// Sets the size of the page, in pixels.
    pub fn resize(&self, width: u32, height: u32) {
        let size = json!({
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600
        });
        self.inspect("Emulation.setDeviceMetricsOverride", &size);
    }

    /// Runs a script in the page, where `arguments` contains these texts. Returns its result.
    pub fn run(&self, script: &str, arguments: &[&str]) -> Value {
        self.command("execute/sync", &json!({ "script": script, "args": arguments }))
    }

    /// Presses and releases a key for each character.
    #[cfg(feature = "zoo")]
    pub fn press(&self, keys: &str) {
        let stroke = |key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        let actions = Vec::from_iter(keys.chars().flat_map(stroke));
        let keyboard = json!({ "type": "key", "id": "keyboard", "actions": actions });
        self.command("actions", &json!({ "actions": [keyboard] }));
    }

    /// Waits until an expression in JavaScript is true.
    pub fn wait_for(&self, expression: &str) {
        let script = format!("return Boolean({expression});");
        wait_until(expression, || (self.run(&script, &[]) == true).then_some(()));
    }

    /// The errors in the console since the last call.
    pub fn errors(&self) -> Vec<Value> {
        let log = self.command("se/log", &json!({ "type": "browser" }));
        let entries = log.as_array().expect("the log is a list").iter();
        entries.filter(|entry| entry["level"] == "SEVERE").cloned().collect()
    }

    /// Writes a picture of the page to a PNG file.
    pub fn save_picture(&self, file: &Path) {
        let picture = self.inspect("Page.captureScreenshot", &json!({}));
        let mut decoder = Command::new("base64");
        decoder.arg("-d").stdin(Stdio::piped()).stdout(File::create(file).unwrap());
        let mut decoder = decoder.spawn().unwrap();
        let picture = picture["data"].as_str().expect("the picture is text");
        decoder.stdin.take().unwrap().write_all(picture.as_bytes()).unwrap();
        assert!(decoder.wait().unwrap().success());
    }
}

impl Drop for Browser {
    /// The browser is another process than chromedriver, and ends with its session.
    fn drop(&mut self) {
        if !self.session.is_empty()
            && let Ok(mut stream) = TcpStream::connect(("127.0.0.1", self.port))
        {
            let (session, port) = (&self.session, self.port);
            let request = format!("DELETE {session} HTTP/1.1\r\nHost: localhost:{port}\r\n\r\n");
            let _ = stream.write_all(request.as_bytes());
            let _ = stream.read_exact(&mut [0]);
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
