//! Whatever says how a service is scaled by itself, with texts that are random, damaged and nearly valid.

use super::{autoscale, autoscale_schedules, scaling_steps};
use crate::parse::{
    duration,
    text_tests::{given, line, survives},
};
use proptest::prelude::*;
use proto::{
    model::Problems,
    testing::near,
    wire::{Autoscale, ScalingPace, ScalingStep, ServiceSpec, StepChoice},
};

fn read_line(text: &str) -> Result<Option<Autoscale>, Problems> {
    let (mut spec, mut problems) = (ServiceSpec::default(), Problems::default());
    autoscale::apply_line(text, &mut spec, &mut problems);
    problems.finish(spec.autoscale)
}

fn write_line(autoscale: &Option<Autoscale>) -> String {
    let Some(autoscale) = autoscale else { return "off".to_owned() };
    let pace = |name: &str, pace: &Option<ScalingPace>| {
        let window = pace.as_ref().and_then(|pace| pace.window_ms).map(duration::go_text);
        let steps = pace.as_ref().map(write_steps).unwrap_or_default();
        [given(&format!("{name}-window"), window.unwrap_or_default()), given(&format!("{name}-step"), steps)]
    };
    let numbers = [
        given("min", autoscale.min),
        given("max", autoscale.max),
        given("cpu", autoscale.cpu_percent),
        given("memory", autoscale.memory_percent),
        given("connections", autoscale.connections),
        given("requests", autoscale.requests),
        given("concurrency", autoscale.concurrency),
        autoscale.tolerance_percent.map(|percent| format!("tolerance={percent}")),
        given("idle", duration::go_text(autoscale.idle_ms)),
    ];
    line(numbers.into_iter().chain(pace("up", &autoscale.up)).chain(pace("down", &autoscale.down)))
}

fn write_steps(pace: &ScalingPace) -> String {
    let step = |step: &ScalingStep| {
        let size = if step.percent > 0 { format!("{}%", step.percent) } else { step.tasks.to_string() };
        if step.period_ms > 0 { format!("{size}/{}", duration::go_text(step.period_ms)) } else { size }
    };
    let steps: Vec<String> = pace.steps.iter().map(step).collect();
    match pace.counts() {
        StepChoice::None => "0".to_owned(),
        StepChoice::Smallest => steps.join(" and "),
        StepChoice::Largest => steps.join(" or "),
    }
}

fn read_schedule(text: &str) -> Result<Option<Autoscale>, Problems> {
    let (mut known, mut problems) = (None, Problems::default());
    autoscale_schedules::apply(&[text.to_owned()], "--autoscale-schedule", &mut known, &mut problems);
    problems.finish(known)
}

fn write_schedule(known: &Option<Autoscale>) -> String {
    let Some(schedule) = known.as_ref().and_then(|known| known.schedules.first()) else {
        return "none".to_owned();
    };
    let times = schedule.cron.split(',').map(|part| Some(part.to_owned()));
    line(times.chain([
        given("for", duration::go_text(schedule.duration_ms)),
        given("min", schedule.min),
        given("max", schedule.max),
        given("time-zone", &schedule.time_zone),
    ]))
}

proptest! {
    #[test]
    fn any_autoscaling_is_survived(text in near(&[
        "max=9,cpu=70%", "min=2,connections=100,idle=10m", "up-step=4 or 100%,down-window=5m", "0 8 * * 1-5,for=10h,min=5",
        "@daily,time-zone=Europe/Berlin", "4 and 50%/1m",
    ])) {
        survives(&text, read_line, write_line)?;
        survives(&text, read_schedule, write_schedule)?;
        survives(&text, scaling_steps::read, write_steps)?;
    }
}
